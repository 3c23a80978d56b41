package backup

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	snapshot "github.com/gregor-broker/gregor/metadata/backup"
)

// assembly is all that the coordinator has collected for a restore point.
type assembly struct {
	name    string
	takenMs int64
	records bool
	// began is a revision from before the hold. metadata was read after the hold.
	began    int64
	metadata snapshot.Snapshot
	// responses are by broker. A broker that took no part, or did not finish, has no entry.
	responses map[int32]stepResponse
	// logEnds serves the partitions without a report.
	logEnds map[metadata.PartitionID]int64
	// previous is nil for the first restore point.
	previous *Point
	// reportTimeout is how long the cleanup waits for the bundles of a broker that does not report.
	reportTimeout time.Duration
}

// passing are the values of Cut.Behind that usually last only a moment.
var passing = []string{behindNoLeader, behindNewLeader, behindUncommitted, behindCompacted, behindTiered, behindDeleted}

// assemble makes the restore point. changed says that a partition has just fallen behind, for a reason that is likely to
// pass.
func (a *assembly) assemble() (p *Point, changed bool, _ error) {
	img, err := metadata.FromKVs(a.metadata.KVs, a.metadata.Revision)
	if err != nil {
		return nil, false, err
	}
	p = &Point{Format: pointFormat, Name: a.name, TakenMs: a.takenMs, Records: a.records, MovesOffsets: true}
	var earlier map[metadata.PartitionID]Cut
	if a.previous != nil {
		p.Previous, earlier = a.previous.Name, a.previous.rangesByID()
	}
	reports := a.leadersReports(img)
	keys := map[metadata.PartitionID]*metadata.Tier{}
	for _, t := range img.Topics() {
		for n, part := range t.Partitions {
			id := metadata.PartitionID{Topic: t.ID, Partition: int32(n)}
			key := img.Tier(t.ID, id.Partition)
			if !a.records {
				if key.IsTiered() {
					p.Cuts = append(p.Cuts, a.withLogEnd(rangeAtKey(id, key), earlier[id]))
				}
				continue
			}
			r, reported := reports[id]
			if r.Key != nil && key != nil && r.Key.Series < key.Series && key.Revision <= a.began {
				reported = false // the leader does not know yet that verifyKeys has replaced its key
			}
			old, known := earlier[id]
			if r.NoRate {
				r.Rate = old.Rate
			}
			if reported && r.Behind == "" {
				if r.Key.IsTiered() && (r.Key.Damaged || key != nil && key.Damaged) {
					r.Behind = behindRepair
				}
				p.Cuts, keys[id] = append(p.Cuts, r.Cut), r.tierKey()
				continue
			}
			restoreRange := rangeAtKey(id, key)
			if disablesCopy(t) {
				restoreRange.Start, old.Start, old.End = restoreRange.End, 0, 0 // the old cut would keep its records in a full bucket
			} else if known && a.previous.leavesOut(id) {
				old.Start, old.End = 0, 0 // that cut was at the log end, and would now pass for a log start
			}
			switch {
			case t.Name == metadata.ShareStateTopic && old.Start < old.End && restoreRange.Start > old.Start:
				restoreRange, keys[id] = old, a.previous.image.Tier(t.ID, id.Partition) // the bucket may lack the snapshots that replace the pruned records
			case known && old.End > restoreRange.End:
				restoreRange, keys[id] = withoutDeleted(old, a.previous.image.Tier(t.ID, id.Partition), key)
			case known && a.previous.knowsLogStart(id, key):
				restoreRange.Start = max(restoreRange.Start, old.Start) // the key follows the log start only an object at a time
			}
			if restoreRange.Behind = r.Behind; !reported {
				restoreRange.Behind = a.whyUnreported(img, part, known || key != nil)
			}
			restoreRange = a.withLogEnd(restoreRange, old)
			restoreRange.Latest, restoreRange.Rate = max(restoreRange.Latest, r.Latest), max(restoreRange.Rate, old.Rate, r.Rate)
			changed = changed || !old.isOld() && slices.Contains(passing, restoreRange.Behind)
			p.Cuts = append(p.Cuts, restoreRange)
		}
	}
	if a.previous != nil && slices.ContainsFunc(p.Cuts, func(c Cut) bool { return c.Behind == behindNoResponse }) {
		if since := cmp.Or(a.previous.UnfinishedMs, a.takenMs); max(a.takenMs-since, since-a.takenMs) <= a.reportTimeout.Milliseconds() {
			p.Unfinished, p.UnfinishedMs = a.previous.floor(), since
		}
	}
	p.Bundles = a.bundlesOf(p.Cuts)
	p.Metadata = snapshot.Snapshot{KVs: withKeys(a.metadata.KVs, keys), Revision: a.metadata.Revision}
	// The names of failed attempts would make each attempt larger than the one that a full bucket has just rejected.
	if state := img.Backup(); len(state.Noted) > 1 {
		p.Metadata.KVs = withValues(p.Metadata.KVs, map[string][]byte{metadata.BackupKey: onlyNoted(state, a.name).Put().Then[0].Value})
	}
	if p.Metadata.KVs, p.Secrets, err = withoutSecrets(p.Metadata.KVs); err != nil {
		return nil, false, err
	}
	return p, changed, p.validate()
}

// withoutDeleted gives an old range and its key the log start of the present key, which ends below the end of the range.
// Otherwise deleted records would stay in the bucket for as long as the partition is behind, and a full bucket keeps it
// behind. Both keys may be nil.
func withoutDeleted(restoreRange Cut, key, present *metadata.Tier) (Cut, *metadata.Tier) {
	if key == nil || present == nil || present.Series != key.Series || present.Start <= key.Start {
		return restoreRange, key
	}
	next := *key
	if next.Start = present.Start; next.Start >= next.End {
		next = metadata.Tier{
			Folder: key.Folder, Series: key.Series, Start: present.Start, End: present.Start, Epoch: -1,
			Began: key.Began, Tiered: key.Tiered, Compacted: key.Compacted,
		}
	} else if present.Object == key.Object {
		next.Bytes, next.OldestStart, next.OldestEnd, next.Oldest = present.Bytes, present.OldestStart, present.OldestEnd, present.Oldest
	}
	restoreRange.Start = max(restoreRange.Start, next.Start)
	return restoreRange, &next
}

// knowsLogStart says whether the Start of a cut is a log start that also holds for a later tier key, which may be nil. The cuts of tiered
// partitions begin elsewhere, and a new series may have used the offsets again.
func (p *Point) knowsLogStart(id metadata.PartitionID, later *metadata.Tier) bool {
	key := p.image.Tier(id.Topic, id.Partition)
	return !key.IsTiered() && (key == nil || later != nil && later.Series == key.Series)
}

// leavesOut says that the restore point has none of a partition's records, because its topic is not backed up.
func (p *Point) leavesOut(id metadata.PartitionID) bool {
	return disablesCopy(p.image.TopicByID(id.Topic)) && !p.image.Tier(id.Topic, id.Partition).IsTiered()
}

// leadersReports returns the reports of the brokers that lead in the metadata, in the same epoch. A fenced leader may not know yet
// that it was replaced.
func (a *assembly) leadersReports(img *metadata.Image) map[metadata.PartitionID]report {
	reports := map[metadata.PartitionID]report{}
	for broker, response := range a.responses {
		for _, r := range response.Reports {
			t := img.TopicByID(r.Topic)
			if t == nil || r.Partition < 0 || int(r.Partition) >= len(t.Partitions) {
				continue
			}
			if part := t.Partitions[r.Partition]; part.Leader == broker && part.LeaderEpoch == r.LeaderEpoch {
				reports[r.PartitionID] = r
			}
		}
	}
	return reports
}

func (r *report) tierKey() *metadata.Tier {
	if r.Key == nil {
		return nil
	}
	key := *r.Key
	key.Folder = r.Folder
	return &key
}

// whyUnreported returns Cut.Behind for a partition that its leader has not reported. It is "" for a partition that was created
// during the hold or after it, and so had no records.
func (a *assembly) whyUnreported(img *metadata.Image, part *metadata.Partition, existed bool) string {
	_, responded := a.responses[part.Leader]
	switch {
	case part.Leader == metadata.NoLeader:
		return behindNoLeader
	case !responded:
		return behindNoResponse
	case !existed && part.LeaderEpoch == img.FirstLeaderEpoch() && part.Revision > a.began:
		return ""
	}
	return behindNewLeader
}

// rangeAtKey returns the range that can be restored without a bundle. The key may be nil.
func rangeAtKey(id metadata.PartitionID, key *metadata.Tier) Cut {
	switch {
	case key == nil:
		return Cut{PartitionID: id}
	case key.Tiered:
		return Cut{PartitionID: id, Start: key.End, End: key.End, Latest: key.End}
	}
	return Cut{PartitionID: id, Start: key.Start, End: key.End, Latest: key.End}
}

// bundlesOf returns the bundles that the ranges may need, the oldest first.
func (a *assembly) bundlesOf(ranges []Cut) []Bundle {
	spans := map[Span]bool{} // many cuts have the same span
	for _, c := range ranges {
		for _, s := range c.spans() {
			spans[s] = true
		}
	}
	var lists [][]Bundle
	if a.previous != nil {
		lists = append(lists, a.previous.Bundles)
	}
	for _, response := range a.responses {
		lists = append(lists, response.Bundles)
	}
	return bundlesIn(spans, lists...)
}

// withKeys returns a listing in which some tier keys are replaced. A nil key is removed.
func withKeys(kvs []metadata.KV, keys map[metadata.PartitionID]*metadata.Tier) []metadata.KV {
	values := map[string][]byte{}
	for id, key := range keys {
		if key == nil {
			values[metadata.PutTier(id, metadata.Tier{}, 0).Key] = nil
		} else {
			put := metadata.PutTier(id, *key, 0)
			values[put.Key] = put.Value
		}
	}
	return withValues(kvs, values)
}

// withValues returns a sorted listing in which some keys have other values. A key with a nil value is removed.
func withValues(kvs []metadata.KV, values map[string][]byte) []metadata.KV {
	out := slices.DeleteFunc(slices.Clone(kvs), func(kv metadata.KV) bool {
		_, replaced := values[kv.Key]
		return replaced
	})
	for key, value := range values {
		if value != nil {
			out = append(out, metadata.KV{Key: key, Value: value, CreateRevision: 1, ModRevision: 1})
		}
	}
	slices.SortFunc(out, func(a, b metadata.KV) int { return strings.Compare(a.Key, b.Key) })
	return out
}
