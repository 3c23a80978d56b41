package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A log can be built without the records that the bucket has lost. The command first reads all records and lists the missing offsets.
// Every replica then leaves out exactly these offsets, whatever it finds in the bucket, and builds no log if it misses any others.
// So the replicas are equal, and the operator has seen every offset that they lack. The missing offsets among the tiered records, which
// stay in the bucket, become gaps that reads skip (metadata.LostGaps).

// lostRange is offsets that the bucket cannot give, from `from` to `to`, exclusive.
type lostRange struct {
	from, to int64
	// why is nil if no bundle has the offsets, and no bundle is known to be damaged.
	why       error
	inBundles bool
}

func (l lostRange) Error() string {
	text := fmt.Sprintf("the offsets %d to %d", l.from, l.to-1)
	if l.inBundles {
		text = "no bundle has " + text
	}
	if l.why != nil {
		text += ": " + l.why.Error()
	}
	return text
}

// lose notes a loss, and says whether the reading goes on.
func (r *reading) lose(l lostRange) bool {
	l.from, l.to = max(l.from, r.from), min(l.to, r.End)
	switch last := len(r.losses) - 1; {
	case l.from >= l.to:
	case r.listsLosses && last >= 0 && l.why != nil && r.losses[last].why == l.why && r.losses[last].to == l.from: //nolint:errorlint // one failed request
		r.losses[last].to = l.to
	case r.listsLosses:
		r.losses = append(r.losses, l)
	case r.damage == nil && !slices.ContainsFunc(r.missing, func(m metadata.MissingOffsets) bool { return m.From <= l.from && l.to <= m.To }):
		r.damage = l
	}
	return r.damage == nil
}

// findLosses finds the offsets that some readings lack, and describes each loss in a line.
func (p *Point) findLosses(ctx context.Context, store remote.Store, budget readBudget, readings []*reading) (missing []metadata.MissingOffsets, lines []string, _ error) {
	for _, r := range readings {
		r.listsLosses, r.take = true, func([]byte) error { return nil }
	}
	err := p.readRecords(ctx, store, budget, readings, func(*reading) error { return nil })
	for _, r := range readings {
		slices.SortStableFunc(r.losses, func(a, b lostRange) int { return cmp.Compare(a.from, b.from) })
		for i, l := range r.losses {
			lines = append(lines, fmt.Sprintf("%s: %v", p.partitionName(r.PartitionID), l))
			if last := len(missing) - 1; i > 0 && l.from <= missing[last].To {
				missing[last].To = max(missing[last].To, l.to)
			} else {
				missing = append(missing, metadata.MissingOffsets{PartitionID: r.PartitionID, From: l.from, To: l.to})
			}
		}
	}
	return missing, lines, err
}

// findMissing finds the losses of some ranges, including those of the tiered records that stay in the bucket. It reads the
// bundles and the footers of all objects, and with records also their records.
func (p *Point) findMissing(ctx context.Context, store remote.Store, budget readBudget, ranges []Cut, records bool) ([]metadata.MissingOffsets, []string, error) {
	var readings []*reading
	for _, c := range ranges {
		r := p.newReading(c, nil)
		r.from, r.footersOnly = p.firstOffset(c), !records
		readings = append(readings, r)
	}
	return p.findLosses(ctx, store, budget, readings)
}

// SkipMissing lets the restore go on without the records that the bucket has lost of some topics. The name "*" stands for all topics.
// SkipMissing downloads the records of these topics, and returns a line for each range of missing offsets.
func (c *Chosen) SkipMissing(ctx context.Context, store remote.Store, topics []string) (lines []string, err error) {
	for _, name := range topics {
		if name != "*" && c.image.Topic(name) == nil {
			return nil, fmt.Errorf("the restore point of %s has no topic %q", formatTime(c.Time), name)
		}
	}
	ranges := slices.DeleteFunc(slices.Clone(c.Cuts), func(restoreRange Cut) bool {
		return !slices.Contains(topics, "*") && !slices.Contains(topics, c.image.TopicByID(restoreRange.Topic).Name)
	})
	c.missing, lines, err = c.findMissing(ctx, forCommand(store), fullReadBudget, ranges, true)
	return lines, err
}

// missingByID sorts missing offsets by partition, the lowest first.
func missingByID(missing []metadata.MissingOffsets) map[metadata.PartitionID][]metadata.MissingOffsets {
	byID := map[metadata.PartitionID][]metadata.MissingOffsets{}
	for _, m := range slices.SortedFunc(slices.Values(missing), func(a, b metadata.MissingOffsets) int { return cmp.Compare(a.From, b.From) }) {
		byID[m.PartitionID] = append(byID[m.PartitionID], m)
	}
	return byID
}

// noteAborted keeps the aborted transactions of an object that are open where missing offsets begin.
func (r *reading) noteAborted(f *object.Footer) {
	for _, a := range f.Aborted {
		if slices.ContainsFunc(r.missing, func(m metadata.MissingOffsets) bool { return a.FirstOffset < m.From && m.From <= a.LastOffset }) {
			r.aborted = append(r.aborted, a)
		}
	}
}

// passMissing moves a build past the missing offsets that begin at or below an offset.
func (b *build) passMissing(offset int64) error {
	for ; b.passed < len(b.missing) && b.missing[b.passed].From <= offset; b.passed++ {
		if err := b.replaceMarkers(b.missing[b.passed]); err != nil {
			return err
		}
		b.resume = b.missing[b.passed].To
	}
	return nil
}

// replaceMarkers ends the transactions whose markers may be among some missing offsets. Such a transaction would otherwise share the
// outcome of its producer's next one. The markers take missing offsets, and the aborts come first if there are too few of those.
func (b *build) replaceMarkers(m metadata.MissingOffsets) error {
	if b.draft == nil {
		return nil
	}
	var markers []protocol.ControlParams
	for _, p := range b.draft.Producers() {
		if outcome, ends := b.outcome(p, m); ends {
			markers = append(markers, b.marker(p, outcome, b.draft.LatestEpoch(), p.LastTimestamp))
		}
	}
	slices.SortFunc(markers, func(x, y protocol.ControlParams) int {
		return cmp.Or(cmp.Compare(x.Type, y.Type), cmp.Compare(x.ProducerID, y.ProducerID))
	})
	for _, marker := range markers {
		if marker.BaseOffset = max(b.draft.End(), m.From); marker.BaseOffset >= m.To {
			break
		}
		if err := b.draft.Append(protocol.AppendControlBatch(nil, marker)); err != nil {
			return err
		}
	}
	return nil
}

// outcome says how a producer's open transaction ends among some missing offsets. An object has only transactions that have ended, and its
// footer lists the aborted ones. A bundle has no such list, so the transaction is aborted.
func (b *build) outcome(p storage.ProducerState, m metadata.MissingOffsets) (_ protocol.ControlType, ends bool) {
	if p.TxnStartOffset < 0 || b.key == nil || p.TxnStartOffset >= b.key.End {
		return protocol.ControlAbort, p.TxnStartOffset >= 0
	}
	for _, a := range b.aborted {
		if a.ProducerID == p.ProducerID && a.FirstOffset < m.From && m.From <= a.LastOffset {
			return protocol.ControlAbort, a.LastOffset < m.To
		}
	}
	return protocol.ControlCommit, true
}

// marker ends a producer's transaction at the end of the draft.
func (b *build) marker(p storage.ProducerState, outcome protocol.ControlType, leaderEpoch int32, timestampMs int64) protocol.ControlParams {
	return protocol.ControlParams{
		BaseOffset: b.draft.End(), LeaderEpoch: leaderEpoch, TimestampMs: timestampMs, Type: outcome,
		ProducerID: p.ProducerID, ProducerEpoch: p.ProducerEpoch, CoordinatorEpoch: max(p.CoordinatorEpoch, 0),
	}
}
