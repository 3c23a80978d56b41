package follow

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// batchAnswer is this cluster's batch before a resumption. Summary is the zero value if the log no longer has the batch.
type batchAnswer struct {
	Summary batchSummary
	// Unreadable is the error of the disk or the bucket.
	Unreadable string `json:",omitempty"`
}

// askBatchBefore asks the partition's present leader. A leader of version 0.4 does not know the question, and gives the zero summary.
func (s *Service) askBatchBefore(ctx context.Context, at resumption) (batchSummary, error) {
	img := s.o.Cluster.Image()
	leader, _ := img.TopicByID(at.Topic).LeaderOf(at.Partition)
	if leader < 0 {
		return batchSummary{}, errors.New("it has no leader here")
	}
	a, err := s.ask(ctx, leader, Question{Revision: img.ChangedAt(), BatchBefore: &at})
	if err == nil && a.Batch.Unreadable != "" {
		err = fmt.Errorf("%w here: %s", errUnreadable, a.Batch.Unreadable)
	}
	return a.Batch.Summary, err
}

// batchBefore fails if this broker does not lead the partition.
func (s *Service) batchBefore(ctx context.Context, at *resumption) (batchAnswer, error) {
	part, err := s.o.Partitions.PartitionByID(at.Topic, at.Partition)
	if err != nil {
		return batchAnswer{}, err
	}
	// A stalled disk must not hold up the other comparisons.
	read := replication.InEachDir(ctx, []*replication.Partition{part}, func(ctx context.Context, _ []int) []replication.Outcome[[]byte] {
		batch, err := readMirror(ctx, part, at.Offset-1)
		return []replication.Outcome[[]byte]{{Value: batch, Err: err}}
	})[0]
	switch {
	case errors.Is(read.Err, kerr.NotLeaderForPartition):
		return batchAnswer{}, read.Err
	case read.Err != nil && !errors.Is(read.Err, kerr.OffsetOutOfRange):
		return batchAnswer{Unreadable: read.Err.Error()}, nil
	}
	if batch, _, err := protocol.NextBatch(read.Value); err == nil && batch.BaseOffset() < at.Offset {
		return batchAnswer{Summary: summarize(batch)}, nil
	}
	return batchAnswer{}, nil
}

// readMirror reads one batch, also if it is not committed here yet, or only in the bucket.
func readMirror(ctx context.Context, part *replication.Partition, offset int64) (_ []byte, err error) {
	led, leads := part.Led()
	if !leads {
		return nil, kerr.NotLeaderForPartition
	}
	var slice storage.Slice
	if offset >= led.Start {
		slice, err = led.Log.Read(offset, 1, led.Log.LogEndOffset(), true)
	} else {
		const consumer = -1
		err = replication.Await(ctx, func() error {
			got, err := part.Read(replication.ReadOptions{
				Offset: offset, MaxBytes: 1, MinOneBatch: true, BuildsLog: true,
				ReplicaID: consumer, CurrentLeaderEpoch: led.Epoch, LastFetchedEpoch: replication.NoEpoch,
			})
			slice = got.Slice
			return err
		})
	}
	if err != nil {
		return nil, err
	}
	defer slice.Release()
	return slice.AppendTo(nil)
}
