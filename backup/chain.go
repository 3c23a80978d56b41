package backup

import (
	"context"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// maxSpans bounds what a restore point says about one partition. A chain gets a span with each restart and leader change.
const maxSpans = 16

// chain is the records of a partition that are in bundles, without a gap from the tier key on. A leader keeps its chains in memory.
// After a restart or a leader change it continues the cuts of the previous restore point, so that no record is bundled twice.
type chain struct {
	leaderEpoch int32
	// The chain continues the tier key with this series and end. Both are 0 without a key.
	series, keyEnd int64
	// end is the offset up to which the chain goes, and endEpoch the leader epoch of the record before it.
	end      int64
	endEpoch int32
	// spans has the bundles of the chain, the oldest first.
	spans []Span
	// inherited counts the spans that were taken from a restore point. They are never extended, because the later bundles of their
	// brokers may have runs of the partition that were given up.
	inherited int
	// The bundles up to the restore point with the number oldNumber end at the offset oldEnd. Only followKey sets both.
	oldNumber, oldEnd int64
	// unreadableAt is the offset at which a read of the log has ended the last chain, or 0. The next chain reads there first, so that
	// the records before a damaged batch are not uploaded in vain for each restore point.
	unreadableAt int64
}

// emptyChain returns a chain that begins at the tier key, or at start if that is higher. A key without records is like no key,
// so that the key which the copier creates before its first upload ends no chain.
func emptyChain(leaderEpoch int32, key *metadata.Tier, start int64) chain {
	if key == nil || key.Start == key.End && key.End <= start {
		return chain{leaderEpoch: leaderEpoch, end: start}
	}
	return chain{leaderEpoch: leaderEpoch, series: key.Series, keyEnd: key.End, end: max(start, key.End)}
}

// usable says whether the chain has bundles, and none below a number.
func (c *chain) usable(floor int64) bool { return len(c.spans) > 0 && c.spans[0].First >= floor }

// add notes that a broker has bundled more of the chain for the restore point with a number.
func (c *chain) add(broker int32, number int64) {
	if c.spans = slices.Clone(c.spans); len(c.spans) == c.inherited {
		c.spans = append(c.spans, Span{Broker: broker, First: number})
	}
	c.spans[len(c.spans)-1].Last = number
}

// describe gives a range the bundles of the chain.
func (c *chain) describe(restoreRange *Cut) {
	if last := len(c.spans) - 1; last >= 0 {
		restoreRange.Earlier, restoreRange.Span, restoreRange.Epoch = c.spans[:last], c.spans[last], new(c.endEpoch)
	}
}

// resume returns the chain that the next run continues: the broker's own, that of the previous restore point, or an empty one.
func (p *heldPartition) resume(ctx context.Context, own chain, start int64, job *bundleJob) chain {
	empty := emptyChain(p.LeaderEpoch, p.key, start)
	found := own
	if own.leaderEpoch != p.LeaderEpoch || !own.usable(job.Floor) {
		if empty.end >= p.Offset {
			return empty // the previous restore point need not be read
		}
		found = p.inherit(job, empty.end)
	}
	switch {
	case len(found.spans) == 0 || found.end <= start || found.end > p.Offset ||
		found.end < p.log.CleanedBelow() || found.endEpoch != p.log.EpochAt(found.end-1):
		return empty
	case found.series == empty.series && found.keyEnd == empty.keyEnd:
		return found
	case found.series != empty.series && found.series != 0 || found.keyEnd >= empty.keyEnd:
		return empty
	}
	// The key has got an object. A small rest is bundled again, so that the old bundles can expire. A backlog would be bundled again
	// after each of its objects. A log that cannot be measured is reported when it is read.
	if isBacklog, _ := p.exceeds(ctx, empty.end, found.end, object.MaxBytes); !isBacklog {
		return empty
	}
	found.followKey(empty.series, empty.keyEnd)
	return found
}

// followKey lets the chain continue a key that ends within the chain. It gives up the bundles that are known to lie below the key, or a
// copier that never catches up would keep all bundles from expiring.
func (c *chain) followKey(series, keyEnd int64) {
	if c.series, c.keyEnd = series, keyEnd; keyEnd < c.oldEnd {
		return
	}
	passed := 0
	for passed < len(c.spans)-1 && c.spans[passed].Last <= c.oldNumber {
		passed++
	}
	c.spans, c.inherited = slices.Clone(c.spans[passed:]), max(c.inherited-passed, 0)
	c.spans[0].First = max(c.spans[0].First, c.oldNumber+1)
	c.oldNumber, c.oldEnd = c.spans[len(c.spans)-1].Last, c.end
}

// inherit returns the partition's chain in the previous restore point, if that chain has the records from an offset on.
func (p *heldPartition) inherit(job *bundleJob, from int64) chain {
	previous := job.previous()
	restoreRange := previous.ranges[p.id]
	if restoreRange.Epoch == nil || *restoreRange.Epoch < 0 {
		return chain{}
	}
	if origin := p.log.OriginEpoch(); origin > 0 {
		if _, epoch := previous.image.TopicByID(p.id.Topic).LeaderOf(p.id.Partition); epoch < origin || restoreRange.Behind != "" {
			return chain{} // the cut may be from before the log started over
		}
	}
	c := emptyChain(p.LeaderEpoch, previous.image.Tier(p.id.Topic, p.id.Partition), restoreRange.Start)
	if c.spans = restoreRange.spans(); c.end > from || !c.usable(job.Verified) || len(c.spans) >= maxSpans {
		return chain{}
	}
	c.end, c.endEpoch, c.inherited = restoreRange.End, *restoreRange.Epoch, len(c.spans)
	job.inherited = previous.bundles
	return c
}

// previousPoint is what a leader needs of the previous restore point. Its zero value has no cuts.
type previousPoint struct {
	image   *metadata.Image
	ranges  map[metadata.PartitionID]Cut
	bundles []Bundle
	// lacksRecords says that remote.backup.enable was not set yet.
	lacksRecords bool
}
