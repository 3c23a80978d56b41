package judge

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// ledgerOfGroups follows __consumer_offsets and __share_group_state.
type ledgerOfGroups struct {
	// offsets has all values that each committed offset has had.
	offsets map[records.OffsetCommitKey][]storedOffset
	// pending has the offsets of each open transaction.
	pending map[openKey][]pendingOffset
	// written counts the records of offsets.
	written int
	// deletable are the groups of which an operator has asked to delete something.
	deletable map[string]bool
	// holdings are the partitions that the members of each consumer group own, or have yet to revoke. changed is the group of
	// the last such record.
	holdings map[string]map[string][]metadata.PartitionID
	changed  string
	finished map[records.ShareSnapshotKey]*finishedOffsets
}

// storedOffset is the value of a record, which is nil in a tombstone. written numbers the records.
type storedOffset struct {
	*records.OffsetCommitValue
	written int
}

type pendingOffset struct {
	key records.OffsetCommitKey
	storedOffset
}

// finishedOffsets are those that a share group has been done with at some time: all below start, and some others.
type finishedOffsets struct {
	start  int64
	others map[int64]bool
	// The state was last written in leaderEpoch, and last reset in stateEpoch.
	stateEpoch, leaderEpoch int32
}

// MayDelete is called before an operator asks to delete a group or one of its offsets.
func (l *Ledger) MayDelete(group string) { l.deletable[group] = true }

func partitionOf(key *records.OffsetCommitKey) protocol.TopicPartition {
	return protocol.TopicPartition{Topic: key.Topic, Partition: key.Partition}
}

func (l *Ledger) enterOffset(in protocol.TopicPartition, b protocol.Batch, key *records.OffsetCommitKey, r records.Record) error {
	l.written++
	value, _ := r.Value.(*records.OffsetCommitValue)
	stored := storedOffset{OffsetCommitValue: value, written: l.written}
	if value != nil && b.IsTransactional() {
		by := openKey{in, b.ProducerID()}
		l.pending[by], l.facts[OffsetPending(key.Group, partitionOf(key), value.Offset)] = append(l.pending[by], pendingOffset{*key, stored}), true
		return nil
	}
	defer l.commitOffset(key, stored)
	if value == nil && !l.deletable[key.Group] {
		return l.judgeExpiry(key, b.MaxTimestamp())
	}
	return nil
}

// lastOffset has no value if the group has no offset.
func (l *Ledger) lastOffset(key *records.OffsetCommitKey) (none storedOffset) {
	if all := l.offsets[*key]; len(all) > 0 {
		return all[len(all)-1]
	}
	return none
}

// commitOffset lets the later record count, as compaction does.
func (l *Ledger) commitOffset(key *records.OffsetCommitKey, o storedOffset) {
	if o.written < l.lastOffset(key).written {
		return
	}
	if l.offsets[*key] = append(l.offsets[*key], o); o.OffsetCommitValue != nil {
		l.facts[OffsetCommitted(key.Group, partitionOf(key), o.Offset, o.Metadata)] = true
	}
}

func (l *Ledger) endOffsets(of openKey, commit bool) {
	for _, held := range l.pending[of] {
		if commit {
			l.commitOffset(&held.key, held.storedOffset)
		}
	}
	delete(l.pending, of)
}

// FetchOffset is called before an OffsetFetch request is sent. It returns the judge for the response of a coordinator that has
// no successor: the offset must have been the committed one at some time since. Without one, the coordinator may respond with 0.
func (l *Ledger) FetchOffset(group string, p protocol.TopicPartition) func(offset int64) error {
	key := records.OffsetCommitKey{Group: group, Topic: p.Topic, Partition: p.Partition}
	before := len(l.offsets[key])
	return func(offset int64) error {
		for _, o := range append([]storedOffset{{}}, l.offsets[key]...)[before:] {
			if o.OffsetCommitValue == nil && offset <= 0 || o.OffsetCommitValue != nil && o.Offset == offset {
				return nil
			}
		}
		return fmt.Errorf("P24 committed offset register: %s got offset %d of %v, and its log has %+v", group, offset, p, l.lastOffset(&key).OffsetCommitValue)
	}
}

// judgeExpiry is for a tombstone that no operator has asked for. Compaction would apply it to the offset of an open transaction too.
func (l *Ledger) judgeExpiry(key *records.OffsetCommitKey, nowMs int64) error {
	for _, held := range l.pending {
		if slices.ContainsFunc(held, func(o pendingOffset) bool { return o.key == *key }) {
			return fmt.Errorf("P24 committed offset register: the offset %v has expired during a transaction that commits it", *key)
		}
	}
	old := l.lastOffset(key)
	if old.OffsetCommitValue == nil {
		return nil
	}
	if age := time.Duration(nowMs-old.CommitTimestamp) * time.Millisecond; age < l.OffsetsRetention {
		return fmt.Errorf("P24 committed offset register: the offset %v has expired at the age of %v", *key, age)
	}
	return nil
}

func (l *Ledger) enterMembers(r records.Record) {
	switch value := r.Value.(type) {
	case *records.GroupMetadataValue:
		for _, m := range value.Members {
			l.facts[MemberIn(r.Key.(*records.GroupMetadataKey).Group, m.MemberID, value.Generation)] = true
		}
	case *records.ShareGroupCurrentMemberAssignmentValue:
		key := r.Key.(*records.ShareGroupCurrentMemberAssignmentKey)
		l.facts[MemberIn(key.GroupID, key.MemberID, value.MemberEpoch)] = true
	case *records.StreamsGroupCurrentMemberAssignmentValue:
		key := r.Key.(*records.StreamsGroupCurrentMemberAssignmentKey)
		l.facts[MemberIn(key.GroupID, key.MemberID, value.MemberEpoch)] = true
	}
	key, ok := r.Key.(*records.ConsumerGroupCurrentMemberAssignmentKey)
	if !ok {
		return
	}
	if l.changed = key.GroupID; l.holdings[key.GroupID] == nil {
		l.holdings[key.GroupID] = map[string][]metadata.PartitionID{}
	}
	var held []metadata.PartitionID
	if value, ok := r.Value.(*records.ConsumerGroupCurrentMemberAssignmentValue); ok {
		l.facts[MemberIn(key.GroupID, key.MemberID, value.MemberEpoch)] = true
		for _, t := range slices.Concat(value.AssignedPartitions, value.PartitionsPendingRevocation) {
			for _, index := range t.Partitions {
				held = append(held, metadata.PartitionID{Topic: t.TopicID, Partition: index})
			}
		}
	}
	l.holdings[key.GroupID][key.MemberID] = held
}

// judgeHoldings is called after each batch. Within a batch, a partition may get its new owner before it loses the old one.
func (l *Ledger) judgeHoldings() error {
	members, owners := l.holdings[l.changed], map[metadata.PartitionID]string{}
	defer func() { l.changed = "" }()
	for _, member := range slices.Sorted(maps.Keys(members)) {
		for _, p := range members[member] {
			if other := owners[p]; other != "" && other != member {
				return fmt.Errorf("P25 group exclusivity: the records of %s give partition %d to %s and to %s", l.changed, p.Partition, other, member)
			}
			owners[p] = member
		}
	}
	return nil
}

// enterShareState wants no write of a partition's leader after one of its successor, unless the state was reset in between.
func (l *Ledger) enterShareState(r records.Record) error {
	var key records.ShareSnapshotKey
	switch k := r.Key.(type) {
	case *records.ShareSnapshotKey:
		key = *k
	case *records.ShareUpdateKey:
		key = records.ShareSnapshotKey(*k)
	default:
		return nil
	}
	if l.finished[key] == nil {
		l.finished[key] = &finishedOffsets{others: map[int64]bool{}}
	}
	f, leaderEpoch := l.finished[key], int32(-1)
	before := f.leaderEpoch
	switch value := r.Value.(type) {
	case *records.ShareSnapshotValue:
		if value.StateEpoch != f.stateEpoch {
			before = -1
		}
		f.stateEpoch, leaderEpoch = value.StateEpoch, value.LeaderEpoch
		f.finish(value.StartOffset, value.StateBatches)
	case *records.ShareUpdateValue:
		leaderEpoch = value.LeaderEpoch
		f.finish(value.StartOffset, value.StateBatches)
	}
	if f.leaderEpoch = leaderEpoch; leaderEpoch >= 0 && leaderEpoch < before {
		return fmt.Errorf("P29 acknowledged record: the state of %s for partition %d is written in leader epoch %d, after %d", key.GroupID, key.Partition, leaderEpoch, before)
	}
	return nil
}

func (f *finishedOffsets) finish(start int64, batches []records.StateBatch) {
	f.start = max(f.start, start)
	for _, b := range batches {
		for offset := max(b.FirstOffset, f.start); offset <= b.LastOffset && sharepartition.State(b.DeliveryState) >= sharepartition.Acknowledged; offset++ {
			f.others[offset] = true
		}
	}
}

// Finished judges the confirmation of a share group's final acknowledgement.
func (l *Ledger) Finished(group string, p metadata.PartitionID, offset int64) error {
	if f := l.finished[records.ShareSnapshotKey{GroupID: group, TopicID: p.Topic, Partition: p.Partition}]; f == nil || offset >= f.start && !f.others[offset] {
		return fmt.Errorf("rule 18: a broker has confirmed that %s is done with offset %d, which no committed record says", group, offset)
	}
	return nil
}
