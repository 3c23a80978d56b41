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

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/service"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
)

// This file compares the batches before resumptions (rule F7, see reused_epochs.go) with the source's, on connections of its own.
// Only two batches that contradict each other are a finding. A batch that either cluster has removed, or cannot read, is none.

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

// comparer makes the comparisons of some resumptions. One goroutine at a time may call attempt for them.
type comparer struct {
	*Service
	source  *source.Source
	resumed *resumptions
}

// dueComparisons have one comparison for a partition, because a fetch names a partition once.
type dueComparisons map[metadata.PartitionID]*comparison

// attempt leaves the comparisons open that have no result.
func (n comparer) attempt(ctx context.Context, open []*comparison) {
	overlap.Each(slices.DeleteFunc(slices.Clone(open), func(c *comparison) bool { return c.here != nil }), func(c *comparison) {
		switch a, err := n.askBatchBefore(ctx, c.resumption); {
		case ctx.Err() != nil:
		case a.Unreadable != "":
			n.conclude(c, fmt.Errorf("%w here: %s", errUnreadable, a.Unreadable))
		case a.Summary.Comparable && a.Summary.Epoch <= a.End.Epoch:
			c.here, c.sharedEpoch = &a.Summary, a.End.Epoch
		default:
			n.conclude(c, err)
		}
	})
	byLeader, view := map[int32]dueComparisons{}, n.source.View()
	for _, c := range open {
		if c.here == nil {
			continue
		}
		there, known := partitionIn(view, c.PartitionID)
		if !known || there.Leader < 0 {
			n.conclude(c, kerr.LeaderNotAvailable)
			continue
		}
		if byLeader[there.Leader] == nil {
			byLeader[there.Leader] = dueComparisons{}
		}
		byLeader[there.Leader][c.PartitionID] = c
	}
	var asking sync.WaitGroup
	for broker, due := range byLeader {
		asking.Go(func() { n.compareAt(ctx, broker, due) })
	}
	asking.Wait()
}

// conclude ends a comparison, unless why is a reason to try again.
func (n comparer) conclude(c *comparison, why error) {
	if errors.Is(why, errUnreadable) {
		if c.failedReads++; c.failedReads == mostFailedReads {
			n.o.Log.Info().Err(why).Str("topic_id", metadata.FormatID(c.Topic)).Int32("partition", c.Partition).Int64("offset", c.Offset-1).
				Msg("a batch of a mirror topic is not compared with the source's")
			why = nil
		}
	}
	n.resumed.update(c, why)
}

// compareAt asks one broker of the source for the batches. It takes several fetches if the batches exceed compareBytes.
func (n comparer) compareAt(ctx context.Context, broker int32, due dueComparisons) {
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
		if link := n.o.Cluster.Image().Link(); link != nil && link.Rate > 0 && link.State == metadata.LinkShadow {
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
			PartitionID: id, Offset: c.lastOffset(), LastEpoch: c.sharedEpoch, MaxBytes: int32(min(c.here.Size, compareBytes)),
		})
	}
	return req
}

// judge reports false if the response had no room for the batch.
func (n comparer) judge(c *comparison, got *replication.Fetched) (responded bool) {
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
	case got.HighWatermark <= c.lastOffset(): // a new leader has to commit the batch first, or the mirror is about to be truncated
		c.here, why = nil, kerr.OffsetNotAvailable
	case noBatch != nil:
		return false
	case there.LeaderEpoch() <= c.sharedEpoch && c.here.contradicts(summarize(there)): // a later epoch is that of an unclean election
		n.resumed.noteDivergence(n.o.Cluster.Image(), c.PartitionID)
	}
	n.conclude(c, why)
	return true
}

// judgeTruncation notes a source that takes back records of its present epoch. After an unclean election, the source leads in a later
// epoch than that of the records.
func (n comparer) judgeTruncation(got *replication.Fetched) {
	if got.Diverging == nil {
		return
	}
	if there, known := partitionIn(n.source.View(), got.PartitionID); known && there.LeaderEpoch <= got.Diverging.Epoch {
		n.resumed.noteDivergence(n.o.Cluster.Image(), got.PartitionID)
	}
}
