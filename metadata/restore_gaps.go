package metadata

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const prefixGaps = "gaps/"

// Gap is the offsets that a log has skipped at a restore or an undelete. The log has no record from From to To, exclusive, but may have
// transaction markers and empty batches there.
type Gap struct {
	PartitionID
	From, To int64
	// LogEnd is where the log ended before it skipped, if transaction markers or empty batches lie between From and that offset.
	LogEnd int64 `json:",omitempty"`
	// Epoch is above the leader epochs of all records before the gap, and not above those of the later records.
	Epoch int32
	// MadeMs is the time of the restore or the undelete.
	MadeMs int64
	// Lost marks another kind of gap: tiered records that the bucket has lost, and that the operator has given up. Only reads from the
	// bucket skip such a gap, because a replica may still have the records. Its Epoch and MadeMs are 0.
	Lost bool `json:",omitempty"`
}

// Abandons says that a copy of the log which ends at an offset has records that the restore or the undelete has left behind. The log
// itself has only one empty batch at each end of the skipped offsets.
func (g Gap) Abandons(end int64) bool { return !g.Lost && max(g.From, g.LogEnd) < end && end < g.To }

type gapsRecord struct {
	V    int   `json:"v"`
	Gaps []Gap `json:"gaps"`
}

func (r gapsRecord) version() int { return r.V }

// gapSet is the content of one key.
type gapSet struct {
	key  string
	gaps map[PartitionID][]Gap
}

// Gaps returns the gaps of a partition, the lowest first.
func (i *Image) Gaps(id PartitionID) (gaps []Gap) {
	for _, set := range i.gaps {
		gaps = append(gaps, set.gaps[id]...)
	}
	slices.SortFunc(gaps, compareGaps)
	return gaps
}

// AfterGaps returns the end of the gap in which an offset lies, or else the offset. It considers the gaps that are not Lost, and
// for which applies is true.
func (i *Image) AfterGaps(id PartitionID, offset int64, applies func(Gap) bool) int64 {
	for _, set := range i.gaps { // not Gaps, because a commit must not allocate here
		for _, g := range set.gaps[id] {
			if !g.Lost && g.From <= offset && offset < g.To && applies(g) {
				return i.AfterGaps(id, g.To, applies) // another gap may follow directly
			}
		}
	}
	return offset
}

func compareGaps(a, b Gap) int {
	return cmp.Or(comparePartition(a.PartitionID, b.PartitionID), cmp.Compare(a.To, b.To))
}

// putGaps returns the writes of the gaps of one restore or undelete, which name tells from all others.
func putGaps(name string, gaps []Gap) (ops []Op) {
	for some := range slices.Chunk(gaps, logsPerValue) {
		ops = append(ops, Op{Key: fmt.Sprint(prefixGaps, name, "/", len(ops)), Value: encode(gapsRecord{V: 1, Gaps: some})})
	}
	return ops
}

// placeGap decides where a partition skips the offsets that the lost cluster may have used: after its highest log, whether that was built
// or has survived. Only a partition whose replicas have all kept their logs is known to have lost nothing, and needs no gap.
func (c *Reconciliation) placeGap(id PartitionID, replicas []int32, logs map[int32]ReportedLog, epoch int32) {
	best, whole := ReportedLog{LogEnd: NoLog}, true
	for _, broker := range slices.Concat(replicas, slices.Sorted(maps.Keys(logs))) {
		l, found := logs[broker]
		if whole = whole && l.PastPoint; found && l.aheadOf(best.LogEnd) {
			best = l
		}
	}
	survived := survivedPoint(logs)
	if survived {
		c.Survived = append(c.Survived, id)
	}
	gap, found := newGap(logs, best.LogEnd)
	if survived || !best.AtPoint { // otherwise each broker skips by its restore point
		if whole || best.SkipTo == 0 {
			return
		}
		gap.Epoch = epoch
		c.skips = append(c.skips, SurvivorSkip{PartitionID: id, After: best.LogEnd, To: best.SkipTo, Epoch: epoch})
	}
	if found {
		c.gaps = append(c.gaps, gap)
	}
}

// newGap returns the gap that the logs with an end have reported, if any has.
func newGap(logs map[int32]ReportedLog, end LogEnd) (gap Gap, found bool) {
	for _, l := range logs {
		if l.Gap != nil && l.LogEnd == end && (!found || l.Gap.From > gap.From) {
			gap, found = *l.Gap, true
		}
	}
	return gap, found
}

// dropOutdatedGaps returns the writes that remove the gaps of deleted topics, and the earlier gaps that a reported log does not have.
// Such a log is from before the gap, and has records there or will get some.
func dropOutdatedGaps(img *Image, topics map[ID]*reportedTopic, spared string) (ops []Op) {
	outdated := func(g Gap) bool {
		t := topics[g.Topic]
		return t == nil || !g.Lost && slices.ContainsFunc(slices.Collect(maps.Values(t.ends[g.Partition])), func(l ReportedLog) bool {
			return l.Offset < g.To || l.Epoch >= 0 && l.Epoch < g.Epoch
		})
	}
	for _, set := range img.gaps {
		all := slices.Concat(slices.Collect(maps.Values(set.gaps))...)
		slices.SortFunc(all, compareGaps)
		switch kept := slices.DeleteFunc(all, outdated); {
		case len(kept) == len(all) || strings.HasPrefix(set.key, prefixGaps+spared+"/"):
		case len(kept) == 0:
			ops = append(ops, Op{Kind: OpDelete, Key: set.key})
		default:
			ops = append(ops, Op{Key: set.key, Value: encode(gapsRecord{V: 1, Gaps: kept})})
		}
	}
	return ops
}

func (e *editor) putGaps(kv KV) error {
	r, err := decode[gapsRecord](kv)
	set := gapSet{kv.Key, make(map[PartitionID][]Gap, len(r.Gaps))}
	for _, g := range r.Gaps {
		set.gaps[g.PartitionID] = append(set.gaps[g.PartitionID], g)
	}
	e.delGaps(kv.Key)
	e.img.gaps = append(e.img.gaps, set)
	return err
}

func (e *editor) delGaps(key string) {
	e.img.gaps = slices.DeleteFunc(slices.Clone(e.img.gaps), func(set gapSet) bool { return set.key == key })
}
