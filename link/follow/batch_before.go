package follow

import (
	"cmp"
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// batchResponse describes what this cluster has before a resumption.
type batchResponse struct {
	// End is this log's last leader epoch up to the resumption's, and where that epoch ends.
	End replication.EpochEnd `json:"End"`
	// Summary is that of the batch before the resumption, or before End if that is lower. It is zero if the log no longer has the batch.
	Summary batchSummary `json:"Summary"`
	// Unreadable is the error of the disk or the bucket.
	Unreadable string `json:"Unreadable,omitempty"`
}

// askBatchBefore asks the partition's present leader.
func (s *Service) askBatchBefore(ctx context.Context, at resumption) (batchResponse, error) {
	img := s.o.Cluster.Image()
	leader, _ := img.TopicByID(at.Topic).LeaderOf(at.Partition)
	if leader < 0 {
		return batchResponse{}, errors.New("it has no leader here")
	}
	a, err := s.ask(ctx, leader, Question{Revision: img.ChangedAt(), BatchBefore: &at})
	if a.Batch == nil { // the call has failed
		return batchResponse{End: unknownEnd}, err
	}
	return *a.Batch, err
}

var unknownEnd = replication.EpochEnd{Epoch: replication.NoEpoch, EndOffset: replication.Unknown}

// batchBefore fails if this broker does not lead the partition.
func (s *Service) batchBefore(ctx context.Context, at *resumption) (*batchResponse, error) {
	part, err := s.o.Partitions.PartitionByID(at.Topic, at.Partition)
	if err != nil {
		return nil, err
	}
	// A stalled disk must not hold up the other comparisons.
	read := replication.InEachDir(ctx, []*replication.Partition{part}, func(ctx context.Context, _ []int) []replication.Outcome[*batchResponse] {
		a, err := readBefore(ctx, part, at)
		return []replication.Outcome[*batchResponse]{{Value: a, Err: err}}
	})[0]
	if errors.Is(read.Err, kerr.NotLeaderForPartition) {
		return nil, read.Err
	}
	a := cmp.Or(read.Value, &batchResponse{End: unknownEnd})
	if read.Err != nil && !errors.Is(read.Err, kerr.OffsetOutOfRange) {
		a.Unreadable = read.Err.Error()
	}
	return a, nil
}

// readBefore returns the epoch's end even if the batch cannot be read.
func readBefore(ctx context.Context, part *replication.Partition, at *resumption) (*batchResponse, error) {
	led, leads := part.Led()
	if !leads {
		return nil, kerr.NotLeaderForPartition
	}
	end, err := epochEnd(ctx, part, led, at.Epoch)
	if err != nil {
		return nil, err
	}
	a := &batchResponse{End: end}
	offset := min(at.Offset, a.End.EndOffset)
	if offset <= 0 {
		return a, nil
	}
	got, err := readBatch(ctx, part, led, offset-1, readUncommitted)
	if err != nil {
		return a, err
	}
	defer got.Slice.Release()
	records, err := got.Slice.AppendTo(nil)
	if batch, _, damage := protocol.NextBatch(records); damage == nil && batch.BaseOffset() < offset {
		a.Summary = summarize(batch)
	}
	return a, err
}

// epochEnd waits for the bucket if the epoch ends there.
func epochEnd(ctx context.Context, part *replication.Partition, led replication.Led, epoch int32) (end replication.EpochEnd, err error) {
	err = replication.Await(ctx, func() (err error) {
		end, err = part.EpochEnd(led.Epoch, epoch)
		return err
	})
	return end, err
}

const readUncommitted, readCommitted = 0, 1

// readBatch reads one batch, also if it is not committed here yet, or only in the bucket. The isolation level applies only to the bucket.
func readBatch(ctx context.Context, part *replication.Partition, led replication.Led, offset int64, isolation int8) (got replication.ReadResult, err error) {
	if offset >= led.Start {
		got.Slice, err = led.Log.Read(offset, 1, led.Log.LogEndOffset(), true)
		return got, err
	}
	const consumer = -1
	err = replication.Await(ctx, func() (err error) {
		got, err = part.Read(replication.ReadOptions{
			Offset: offset, MaxBytes: 1, MinOneBatch: true, Isolation: isolation, BuildsLog: true,
			ReplicaID: consumer, CurrentLeaderEpoch: led.Epoch, LastFetchedEpoch: replication.NoEpoch,
		})
		return err
	})
	return got, err
}
