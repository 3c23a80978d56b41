package follow

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/broker/source"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/service"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// This file compares the batches before resumptions (reused_epochs.go) with the source's, on connections of its own. Only two batches
// that contradict each other are a finding. A batch that either cluster has removed, or cannot read, is none.

const (
	// compareAgainAfter is the pause while comparisons stay open.
	compareAgainAfter = 500 * time.Millisecond
	// compareBytes bounds a response, except for its first batch. A response has to fit a slow line, and a quota that the copy uses too.
	compareBytes = 256 << 10
	// compareWait is how long the source may take to load a batch from its remote storage, from the second attempt on.
	compareWait = 2 * time.Second
	// mostFailedReads is how often a batch is found unreadable before its comparison is given up.
	mostFailedReads = 3
	noSession       = -1
)

var errUnreadable = errors.New("the batch cannot be read")

// comparison is the state of an open resumption. One goroutine at a time uses it.
type comparison struct {
	resumption
	// here is the mirror's batch, and nil until it was read.
	here        *batchSummary
	failedReads int
}

// compareResumptions runs until ctx ends.
func (n *session) compareResumptions(ctx context.Context) {
	var open map[resumption]*comparison
	for ctx.Err() == nil {
		stored := n.storeDivergence(ctx)
		if open = n.openComparisons(open); len(open) == 0 && stored {
			select {
			case <-n.resumed.news:
			case <-ctx.Done():
			}
			continue
		}
		if _, link := n.link(); link != nil && !link.Paused {
			var asking sync.WaitGroup
			for broker, due := range n.readMirrors(ctx, open) {
				asking.Go(func() { n.compareAt(ctx, broker, due) })
			}
			asking.Wait()
		}
		_ = backoff.Sleep(ctx, compareAgainAfter)
	}
}

// openComparisons returns a comparison for each open resumption that still matters, with its state from before.
func (n *session) openComparisons(before map[resumption]*comparison) map[resumption]*comparison {
	img, link := n.link()
	open := map[resumption]*comparison{}
	n.resumed.mu.Lock()
	defer n.resumed.mu.Unlock()
	for at := range n.resumed.open {
		if t := img.TopicByID(at.Topic); link == nil || link.Diverged != "" || !img.IsShadow(t) {
			delete(n.resumed.open, at)
		} else {
			open[at] = cmp.Or(before[at], &comparison{resumption: at})
		}
	}
	return open
}

// dueComparisons have one comparison for a partition, because a fetch names a partition once.
type dueComparisons map[metadata.PartitionID]*comparison

// readMirrors reads the mirrors' batches, and returns the comparisons by the source's leader.
func (n *session) readMirrors(ctx context.Context, open map[resumption]*comparison) map[int32]dueComparisons {
	img := n.o.Cluster.Image()
	wanted := slices.DeleteFunc(slices.Collect(maps.Values(open)), func(c *comparison) bool {
		t := img.TopicByID(c.Topic)
		return t == nil || t.Gone // a start from disk snapshots may bring the topic back
	})
	overlap.Each(slices.DeleteFunc(slices.Clone(wanted), func(c *comparison) bool { return c.here != nil }), func(c *comparison) {
		if here, err := n.batchBefore(ctx, c.resumption); err == nil && here.comparable && here.epoch == c.epoch {
			c.here = &here
		} else if ctx.Err() == nil {
			n.conclude(c, err) // after a truncation, another resumption is open
		}
	})
	due, view := map[int32]dueComparisons{}, n.source.View()
	for _, c := range wanted {
		if c.here == nil {
			continue
		}
		there, known := partitionIn(view, c.PartitionID)
		if !known || there.Leader < 0 {
			n.conclude(c, kerr.LeaderNotAvailable)
			continue
		}
		if due[there.Leader] == nil {
			due[there.Leader] = dueComparisons{}
		}
		due[there.Leader][c.PartitionID] = c
	}
	return due
}

// conclude ends a comparison, unless why is a reason to try again.
func (n *session) conclude(c *comparison, why error) {
	if errors.Is(why, errUnreadable) {
		if c.failedReads++; c.failedReads == mostFailedReads {
			n.log.Info().Err(why).Str("topic_id", metadata.FormatID(c.Topic)).Int32("partition", c.Partition).Int64("offset", c.offset-1).
				Msg("a batch of a mirror topic is not compared with the source's")
			why = nil
		}
	}
	n.resumed.update(c.resumption, why)
}

// batchBefore returns the zero summary if the mirror no longer has the batch.
func (n *session) batchBefore(ctx context.Context, at resumption) (batchSummary, error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var records []byte
	part, err := n.o.Partitions.PartitionByID(at.Topic, at.Partition)
	if err == nil { // a stalled disk must not hold up the other comparisons
		read := replication.InEachDir(ctx, []*replication.Partition{part}, func(ctx context.Context, _ []int) []replication.Outcome[[]byte] {
			batch, err := readMirror(ctx, part, at.offset-1)
			return []replication.Outcome[[]byte]{{Value: batch, Err: err}}
		})[0]
		records, err = read.Value, read.Err
	}
	if err != nil && !errors.Is(err, kerr.OffsetOutOfRange) {
		return batchSummary{}, fmt.Errorf("%w here: %w", errUnreadable, err)
	}
	if batch, _, err := protocol.NextBatch(records); err == nil && batch.BaseOffset() < at.offset {
		return summarize(batch), nil
	}
	return batchSummary{}, nil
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

// compareAt asks one broker of the source for the batches. It takes several fetches if the batches exceed compareBytes.
func (n *session) compareAt(ctx context.Context, broker int32, due dueComparisons) {
	leader := n.source.Leader(broker, fmt.Sprintf("%s%d", replication.LinkClientPrefix, n.o.NodeID))
	defer leader.Close()
	var resp replication.FetchResponse
	for len(due) > 0 {
		err := leader.Fetch(ctx, due.request(), &resp)
		if err = cmp.Or(err, resp.Err); err == nil && resp.Withheld {
			continue
		}
		waiting, received := len(due), 0
		for i := 0; err == nil && i < len(resp.Partitions); i++ {
			got := &resp.Partitions[i]
			if c := due[got.PartitionID]; c != nil && n.judge(c, got) {
				delete(due, got.PartitionID)
			}
			received += len(got.Records)
		}
		if len(due) == waiting { // a response has at least one batch, unless compaction has removed all from these offsets on
			for _, c := range due {
				n.conclude(c, cmp.Or(err, errUnreadable))
			}
			return
		}
		if _, link := n.link(); link != nil && link.Rate > 0 && !link.Switching() {
			throttled, cancel := service.While(ctx, n.o.Cluster, func(img *metadata.Image) bool { return !img.Link().Switching() })
			_ = backoff.Sleep(throttled, time.Duration(received)*time.Second/time.Duration(link.Rate))
			cancel()
		}
	}
}

func (due dueComparisons) request() *replication.FetchRequest {
	req := &replication.FetchRequest{SessionEpoch: noSession, MaxBytes: compareBytes}
	for _, id := range slices.SortedFunc(maps.Keys(due), func(a, b metadata.PartitionID) int { return bytes.Compare(a.Topic[:], b.Topic[:]) }) {
		c := due[id]
		if c.failedReads > 0 {
			req.MaxWait, req.MinBytes = compareWait, 1
		}
		req.Partitions = append(req.Partitions, replication.FetchPosition{
			PartitionID: id, Offset: c.offset - 1, LastEpoch: c.epoch, MaxBytes: int32(min(c.here.size, compareBytes)),
		})
	}
	return req
}

// judge reports false if the response had no room for the batch.
func (n *session) judge(c *comparison, got *replication.Fetched) (answered bool) {
	there, _, noBatch := protocol.NextBatch(got.Records)
	var why error
	switch {
	case got.Diverging != nil:
		n.judgeTruncation(got)
	case errors.Is(got.Err, kerr.OffsetOutOfRange): // the source has deleted the batch
	case errors.Is(got.Err, kerr.KafkaStorageError), errors.Is(got.Err, kerr.UnknownServerError), errors.Is(got.Err, kerr.CorruptMessage),
		errors.Is(got.Err, source.ErrOldFormat):
		why = fmt.Errorf("%w at the source: %w", errUnreadable, got.Err)
	case got.Err != nil:
		why = got.Err
	case got.HighWatermark < c.offset: // a new leader has to commit the batch first, or the mirror is about to be truncated
		c.here, why = nil, kerr.OffsetNotAvailable
	case noBatch != nil:
		return false
	case there.LeaderEpoch() <= c.epoch && c.here.contradicts(summarize(there)): // a later epoch is that of an unclean election
		n.resumed.noteDivergence(n.o.Cluster.Image(), c.PartitionID)
	}
	n.conclude(c, why)
	return true
}
