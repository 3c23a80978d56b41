package forward

import (
	"context"
	"errors"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// After an unclean election at the source, the mirror may have committed other records at the offsets that the source has assigned:
// records that the source has just lost, or records that have replaced the forwarded batch.

// verifyTimeout does not depend on the request's timeout, which another partition may have used up.
const verifyTimeout = 5 * time.Second

// mirrored is what a mirror partition has committed at the offsets of a write.
type mirrored struct {
	batch       protocol.Batch
	latestEpoch int32
}

// verify acknowledges each write whose batch the mirror partition has committed, and gives the others their errors.
func (f *Forwarder) verify(writes []*write) {
	ctx, cancel := context.WithTimeout(f.open, verifyTimeout)
	defer cancel()
	for i, read := range readMirrors(ctx, writes) {
		w := writes[i]
		if read.Err != nil {
			w.outcome.Err = outcomeUnknown("The mirror partition cannot be read.").because(read.Err)
			continue
		}
		if w.outcome.Err = f.verifyOne(ctx, w, read.Value); w.outcome.Err == nil {
			w.outcome.BaseOffset, w.outcome.LogAppendTime, w.outcome.LogStartOffset = w.BaseOffset, w.LogAppendTime, w.LogStartOffset
			w.outcome.Partition.CountProduced(w.count(), len(w.Records))
			f.o.Activity.bytes.Add(int64(len(w.Records)))
		}
	}
}

func readMirrors(ctx context.Context, writes []*write) []replication.Outcome[mirrored] {
	partitions := make([]*replication.Partition, len(writes))
	for i, w := range writes {
		partitions[i] = w.outcome.Partition
	}
	return replication.InEachDir(ctx, partitions, func(_ context.Context, indexes []int) []replication.Outcome[mirrored] {
		reads := make([]replication.Outcome[mirrored], len(indexes))
		for n, i := range indexes {
			w, read := writes[i], &reads[n]
			read.Value.batch, read.Value.latestEpoch, read.Err = w.mirror.ReadCommitted(w.BaseOffset, w.end())
		}
		return reads
	})
}

func (f *Forwarder) verifyOne(ctx context.Context, w *write, m mirrored) error {
	switch compare(w.Records, w.BaseOffset, m.batch) {
	case sameBatch:
		return nil
	case otherBatch:
		return outcomeUnknown("The mirror partition has other records at its offsets, as after an unclean leader election in the source cluster.")
	}
	if err := f.verifyByEpoch(ctx, w, m.latestEpoch); err != nil {
		return outcomeUnknown("Its records were compacted or deleted, and the source cluster does not confirm them.").because(err)
	}
	return nil
}

// verifyByEpoch proves without the records that a write was committed. If the source still has the leader epoch that it had before the
// write, it has truncated nothing since. And the mirror agrees with that leader up to the end of the mirror's latest epoch.
func (f *Forwarder) verifyByEpoch(ctx context.Context, w *write, mirrorEpoch int32) error {
	isEmpty := mirrorEpoch == replication.NoEpoch
	if isEmpty {
		mirrorEpoch = w.LeaderEpoch
	}
	// The source rejects this request unless the epoch in the view is its current epoch.
	end := f.o.Source.EpochEnds(ctx, map[metadata.PartitionID]int32{w.PartitionID: mirrorEpoch})[w.PartitionID]
	topic := f.o.Source.View().ByID[w.Topic]
	switch {
	case end.Err != nil:
		return end.Err
	case topic == nil || int(w.Partition) >= len(topic.Partitions) || topic.Partitions[w.Partition].LeaderEpoch != w.LeaderEpoch:
		return errors.New("the source has elected another leader")
	case !isEmpty && (end.Epoch != mirrorEpoch || end.End < w.end()):
		return errors.New("the mirror partition has yet to repeat a truncation of the source")
	}
	return nil
}
