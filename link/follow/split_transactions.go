package follow

import (
	"context"
	"fmt"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// The cutover splits a transaction that is open. If this cluster aborts the first part and the source commits the transaction, the
// first part counts as strays too. Otherwise writing the strays would publish half a transaction.
//
// Compaction removes the evidence: the aborted transactions here, and the transactional flags and markers at the source. Where evidence
// may be missing, the search reports that the outcome is unknown.

// splitRequest asks a leader for splitTransactions. SourceEpoch is the leader epoch of a batch after the cutover. It is
// below this cluster's own epochs (rule F2), so in this cluster it ends at the cutover. The stored cutover offset cannot
// serve instead, because it advances as late writes are appended.
type splitRequest struct {
	metadata.PartitionID
	SourceEpoch int32 `json:"SourceEpoch"`
}

// splitTransactions are the transactions of a partition that were open at the offset Cutover, and are not committed here.
type splitTransactions struct {
	Cutover int64 `json:"Cutover"`
	// Open and Aborted map producer ids to first offsets.
	Open    map[int64]int64 `json:"Open"`
	Aborted map[int64]int64 `json:"Aborted"`
	// Incomplete says that compaction may have removed transactions from Aborted.
	Incomplete bool `json:"Incomplete,omitempty"`
}

// findSplit returns nil if the log no longer tells.
func (s *Service) findSplit(ctx context.Context, q *splitRequest) (*splitTransactions, error) {
	part, led, err := s.ledPartition(q.PartitionID)
	if err != nil {
		return nil, err
	}
	epoch := q.SourceEpoch
	if epoch > led.Epoch { // a restore of the source has raised its epochs above this cluster's
		epoch = s.o.Cluster.Image().EpochAtCut(q.PartitionID)
	}
	end, err := epochEnd(ctx, part, led, epoch)
	if err != nil {
		return nil, err
	}
	cutover, start := end.EndOffset, part.Snapshot().LogStart
	if cutover < 0 || start > 0 && cutover <= start {
		return nil, nil
	}
	split := &splitTransactions{Cutover: cutover, Open: map[int64]int64{}, Aborted: map[int64]int64{}}
	for _, p := range led.Log.ActiveProducers() { // first, so that a transaction which is aborted just now is not missed
		if p.TxnStartOffset >= 0 && p.TxnStartOffset < cutover {
			split.Open[p.ProducerID] = p.TxnStartOffset
		}
	}
	aborted, err := abortedAt(ctx, part, led, cutover)
	for _, a := range aborted {
		if a.FirstOffset < cutover {
			split.Aborted[a.ProducerID] = a.FirstOffset
		}
	}
	split.Incomplete = cutover > 0 && s.mayHaveCompacted(q.Topic, led.Log, cutover) // last, because the cleaner may be working
	return split, err
}

func (s *Service) isCompacted(topic metadata.ID) bool {
	t := s.o.Cluster.Image().TopicByID(topic)
	return t != nil && s.o.Config.Topic(t.Configs).Compact
}

// mayHaveCompacted says whether a cleaner may have acted on the markers from an offset on, also that of a broker from which the log was copied.
func (s *Service) mayHaveCompacted(topic metadata.ID, log *storage.Log, offset int64) bool {
	state := log.Compaction()
	return log.CleanedBelow() > offset || s.isCompacted(topic) && (state == nil || max(state.Basis.Offset, state.Foreign) > offset)
}

// abortedAt lists the aborted transactions that span an offset, which need not be stable on the disk.
func abortedAt(ctx context.Context, part *replication.Partition, led replication.Led, offset int64) ([]storage.AbortedTxn, error) {
	got, err := readBatch(ctx, part, led, offset, readCommitted)
	defer got.Slice.Release()
	switch {
	case err == nil && offset >= led.Start:
		return got.Slice.Aborted()
	case err == nil && got.Slice.Len == 0:
		err = fmt.Errorf("offset %d cannot be read from the bucket yet", offset)
	}
	return got.Aborted, err
}

// askSplit returns nil if the leader cannot tell, because its log no longer has the cutover's offset.
func (s *Service) askSplit(ctx context.Context, q splitRequest) (*splitTransactions, error) {
	img := s.o.Cluster.Image()
	t := img.TopicByID(q.Topic)
	if t == nil || img.Cut(q.PartitionID) == 0 {
		return &splitTransactions{}, nil
	}
	leader, _ := t.LeaderOf(q.Partition)
	a, err := s.ask(ctx, leader, Question{Revision: img.ChangedAt(), Split: &q})
	return a.Split, err
}

// joinSplit is called for the first batch of a producer in a search, if the source has committed that batch. It takes the first part
// of the batch's transaction, so that the cut passes the batch only after that part is written.
func (p *partitionSearch) joinSplit(ctx context.Context, b protocol.Batch) error {
	if err := p.loadSplit(ctx, b.LeaderEpoch()); err != nil {
		return err
	}
	if p.split == nil {
		p.warnOfSplit(b)
		return nil
	}
	first, aborted := p.split.Aborted[b.ProducerID()]
	if !aborted {
		var open bool
		if first, open = p.split.Open[b.ProducerID()]; !open {
			if p.split.Incomplete {
				p.warnOfCompaction()
			}
			return nil
		}
	}
	part, whole, err := p.readFirstPart(ctx, first, b)
	switch {
	case err != nil:
		return err
	case !whole:
		p.warnOfSplit(b)
	case len(part.batches) == 0:
	case !aborted:
		p.addProblem(p.topic, p.id.Partition, "The source has committed a transaction of producer %d that is still open here. "+
			"No strays are written from offset %d on. Try again when the transaction has ended.", b.ProducerID(), b.BaseOffset())
		p.dirty, p.blocked = true, true
	default:
		p.batches, p.records, p.bytes, p.dirty = append(p.batches, part.batches...), p.records+part.records, p.bytes+part.bytes, true
	}
	return nil
}

func (p *partitionSearch) loadSplit(ctx context.Context, sourceEpoch int32) (err error) {
	if p.split == nil {
		p.split, err = p.service.askSplit(ctx, splitRequest{p.id, sourceEpoch})
	}
	return err
}

// checkGaps reports a split transaction of which the search has met nothing, if the source may have compacted its commit marker away.
func (p *partitionSearch) checkGaps(ctx context.Context) error {
	if p.gapEpoch == nil {
		return nil
	}
	if err := p.loadSplit(ctx, *p.gapEpoch); err != nil {
		return err
	}
	if p.split == nil || p.split.Incomplete {
		p.warnOfCompaction()
		return nil
	}
	for _, producers := range []map[int64]int64{p.split.Aborted, p.split.Open} {
		for id := range producers {
			if !p.met[id] {
				p.warnOfCompaction()
			}
		}
	}
	return nil
}

func (p *partitionSearch) warnOfCompaction() {
	if !p.warned {
		p.addProblem(p.topic, p.id.Partition, "Because of compaction, it is unknown whether the source has committed a transaction whose records from before "+
			"the cutover are aborted here. If its producers use transactions, compare its keys in the two clusters.")
	}
	p.dirty, p.warned = true, true
}

func (p *partitionSearch) warnOfSplit(b protocol.Batch) {
	if !b.IsTransactional() {
		p.warnOfCompaction()
		return
	}
	p.addProblem(p.topic, p.id.Partition, "Producer %d has committed a transaction at the source after the cutover. What it wrote before the cutover may be aborted here.", b.ProducerID())
	p.dirty = true
}

// readFirstPart reads what the producer of next wrote from an offset up to the cutover. It returns nothing unless next is the producer's
// first batch that was not copied: an earlier search has then dealt with the transaction. whole is false if the part is deleted or too large.
func (p *partitionSearch) readFirstPart(ctx context.Context, at int64, next protocol.Batch) (part search, whole bool, _ error) {
	if at < p.sourceStart {
		return search{}, false, nil
	}
	for at < next.BaseOffset() {
		got, err := p.from.ReadTiered(ctx, p.id, at, lateWriteReadBytes, false)
		if err != nil {
			return search{}, false, err
		}
		began := at
		for b := range protocol.Batches(got.Bytes) {
			switch at = b.LastOffset() + 1; {
			case b.BaseOffset() >= next.BaseOffset() || b.ProducerID() != next.ProducerID() || b.Count() == 0:
			case b.BaseOffset() >= p.split.Cutover || b.IsControl():
				return search{}, true, nil
			case part.bytes > maxLateBatchBytes:
				return search{}, false, nil
			default:
				if copied, err := p.wasCopied(ctx, b); !copied {
					return search{}, true, err
				}
				if err := part.take(p.topic, p.id, b); err != nil {
					return search{}, false, err
				}
				part.batches[len(part.batches)-1].next = metadata.Cut{PartitionID: p.id, Offset: next.BaseOffset(), EpochsBelow: next.LeaderEpoch() + 1}
			}
		}
		if at <= began {
			return search{}, false, fmt.Errorf("the source returns no records for the offset %d", began)
		}
	}
	return part, true, nil
}

// wasCopied is for a batch below the cutover. If the source has lost records, it has such batches in leader epochs that this log lacks.
func (p *partitionSearch) wasCopied(ctx context.Context, b protocol.Batch) (bool, error) {
	end, asked := p.epochEnds[b.LeaderEpoch()]
	if !asked {
		here, err := p.service.askBatchBefore(ctx, resumption{PartitionID: p.id, Epoch: b.LeaderEpoch()})
		if err != nil {
			return false, err
		}
		end, p.epochEnds[b.LeaderEpoch()] = here.End, here.End
	}
	return end == unknownEnd || b.BaseOffset() < end.EndOffset && end.Epoch == b.LeaderEpoch(), nil
}
