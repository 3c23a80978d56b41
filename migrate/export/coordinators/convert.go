package coordinators

import (
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/logstate"
	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/tagged"
	"github.com/gregor-broker/gregor/metadata"
)

// Converted is the content of the coordinators' topics for Kafka.
type Converted struct {
	// Topics has the records of each partition, by topic.
	Topics map[string][][]logstate.Record
	// Unfinished has the producer ids of the transactions that Kafka will end.
	Unfinished map[int64]bool
	// Unsupported has the groups whose protocol Kafka lacks. Only their committed offsets are in Topics.
	Unsupported map[string]bool

	img      *metadata.Image
	features map[string]int16
	exportMs int64
}

// Convert takes the live records of each partition, by topic. features are the highest levels that Kafka supports.
//
// Offsets and empty groups get the time exportMs. gregor keeps an old offset while its records can be read, or while its group has members.
// Kafka would expire such an offset with its first check, before the consumers have returned.
func Convert(img *metadata.Image, live map[string][][]logstate.Record, features map[string]int16, exportMs int64) (*Converted, error) {
	c := &Converted{Topics: map[string][][]logstate.Record{}, Unfinished: map[int64]bool{}, Unsupported: map[string]bool{}}
	c.img, c.features, c.exportMs = img, features, exportMs
	for name, partitions := range live {
		t := img.Topic(name)
		c.Topics[name] = make([][]logstate.Record, t.Followed())
		for n, partition := range partitions {
			if name == metadata.OffsetsTopic {
				partition = groupsBeforeOffsets(partition)
			}
			for _, record := range partition {
				if err := c.add(t, int32(n), record); err != nil {
					return nil, fmt.Errorf("%s-%d, offset %d: %w", name, n, record.Offset, err)
				}
			}
		}
	}
	return c, nil
}

// groupsBeforeOffsets keeps Kafka from creating a classic group for an offset whose group has another protocol.
func groupsBeforeOffsets(all []logstate.Record) []logstate.Record {
	ordered := slices.DeleteFunc(slices.Clone(all), logstate.Record.IsOffset)
	for _, record := range all {
		if record.IsOffset() {
			ordered = append(ordered, record)
		}
	}
	return ordered
}

func (c *Converted) add(t *metadata.Topic, partition int32, record logstate.Record) (err error) {
	key := record.ID()
	if t.Name == metadata.ShareStateTopic {
		key, _ = share.CoordinatorKeyOf(record.Key)
	}
	if c.img.ShardIn(t, key) != partition {
		return nil // no coordinator has served this record
	}
	if feature := neededFeature(t.Name, record); feature != "" && c.features[feature] == 0 {
		c.Unsupported[record.ID()] = true
		return nil
	}
	switch {
	case t.Name == metadata.TransactionsTopic:
		record.Value, err = c.transaction(record)
	case t.Name == metadata.OffsetsTopic && record.IsOffset():
		record.Value, err = c.committedOffset(record)
	case t.Name == metadata.OffsetsTopic && record.Kind() == records.TypeGroupMetadata:
		record.Value, err = c.classicGroup(record)
	case t.Name == metadata.ShareStateTopic && record.Kind() == records.TypeShareSnapshot:
		record.Value, err = shareSnapshot(record)
	}
	to := metadata.HashShard(key, t.Followed(), false)
	c.Topics[t.Name][to] = append(c.Topics[t.Name][to], record)
	return err
}

func neededFeature(topic string, record logstate.Record) string {
	switch kind := record.Kind(); {
	case topic == metadata.ShareStateTopic:
		return "share.version"
	case topic == metadata.TransactionsTopic, kind <= records.TypeGroupMetadata:
		return ""
	case kind >= records.TypeStreamsGroupMetadata:
		return "streams.version"
	case kind >= records.TypeShareGroupMemberMetadata && kind <= records.TypeShareGroupStatePartitionMetadata:
		return "share.version"
	}
	return "group.version"
}

// firstOwnTag is the lowest of gregor's tagged fields in a transaction's record.
const firstOwnTag = tagged.Receipts

// transaction gives a transaction all partitions of __consumer_offsets if it has one of them. The record does not name the group, whose
// offsets may have moved, or may not have been sent yet. A marker in the other partitions has no effect.
func (c *Converted) transaction(record logstate.Record) ([]byte, error) {
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(record.Value); err != nil {
		return nil, err
	}
	if v.State == txn.Ongoing || v.State == txn.PrepareCommit || v.State == txn.PrepareAbort {
		c.Unfinished[v.ProducerID] = true
	}
	offsets := c.img.Topic(metadata.OffsetsTopic)
	for i := range v.Topics {
		if t := &v.Topics[i]; t.Topic == metadata.OffsetsTopic && offsets != nil {
			t.Partitions = nil
			for n := range offsets.Followed() {
				t.Partitions = append(t.Partitions, n)
			}
		}
	}
	// gregor's fields name positions in the old logs, and would mislead gregor after another import.
	var kept kmsg.Tags
	v.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag < firstOwnTag {
			kept.Set(tag, value)
		}
	})
	v.UnknownTags = kept
	return v.AppendTo(nil), nil
}

// committedOffset stores the offset that gregor's OffsetFetch returns, which lies after the gap of a restore. Kafka knows no gaps.
func (c *Converted) committedOffset(record logstate.Record) ([]byte, error) {
	key, v := kmsg.NewOffsetCommitKey(), kmsg.NewOffsetCommitValue()
	if err := errors.Join(key.ReadFrom(record.Key), v.ReadFrom(record.Value)); err != nil {
		return nil, err
	}
	t := c.img.Topic(key.Topic)
	if t == nil {
		return record.Value, nil
	}
	const firstVersionWithEpoch = 3
	after := c.img.AfterGaps(metadata.PartitionID{Topic: t.ID, Partition: key.Partition}, v.Offset, func(g metadata.Gap) bool {
		if v.Version >= firstVersionWithEpoch && v.LeaderEpoch >= 0 {
			return v.LeaderEpoch < g.Epoch
		}
		return v.CommitTimestamp <= g.MadeMs
	})
	if after != v.Offset {
		v.Offset, v.LeaderEpoch = after, -1
	}
	v.CommitTimestamp = max(v.CommitTimestamp, c.exportMs)
	return v.AppendTo(nil), nil
}

// classicGroup renews the time since which a group is empty, from which Kafka counts the age of the group's offsets.
func (c *Converted) classicGroup(record logstate.Record) ([]byte, error) {
	v := kmsg.NewGroupMetadataValue()
	if err := v.ReadFrom(record.Value); err != nil || len(v.Members) > 0 {
		return record.Value, err
	}
	v.CurrentStateTimestamp = max(v.CurrentStateTimestamp, c.exportMs)
	return v.AppendTo(nil), nil
}

// shareSnapshot resets the state epoch, which gregor takes from the clock. Kafka uses the group's epoch, which is far lower, and so
// would fence every reset of the group's offsets.
func shareSnapshot(record logstate.Record) ([]byte, error) {
	v, err := records.Decode[records.ShareSnapshotValue](record.Value)
	v.StateEpoch = 0
	return records.Encode(v), err
}
