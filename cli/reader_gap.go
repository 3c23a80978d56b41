package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/protocol"
)

// No checksum covers a batch's first offset. If that is damaged, the batch overlaps a neighbor, and the client drops the overlapping records
// or never fetches them. All that shows is a gap, which compaction and aborted transactions also leave. So the reader fetches the batches
// around each gap again, and compares their offsets. One fetch settles all gaps in its range, so the bytes are read about once more at most.

const (
	gapFetch, largestGapFetch = 1 << 20, 32 << 20
	// gapsAtOnce is how many partitions are checked at a time.
	gapsAtOnce = 16
)

var errOverlap = errors.New("one of them has a damaged offset")

// gapChecker has a client of its own, because the reader's may be waiting in a fetch.
type gapChecker struct {
	connect func(context.Context) (*kgo.Client, error)
	mu      sync.Mutex
	client  *kgo.Client
}

// ChecksGaps makes Poll fail at overlapping batches. connect is called at the first gap.
func (r *Reader) ChecksGaps(connect func(context.Context) (*kgo.Client, error)) {
	r.gaps = &gapChecker{connect: connect}
}

func (g *gapChecker) admin(ctx context.Context) (_ *Admin, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.client == nil {
		if g.client, err = g.connect(ctx); err != nil {
			return nil, err
		}
	}
	return NewAdmin(g.client), nil
}

func (g *gapChecker) close() {
	if g != nil && g.client != nil {
		g.client.Close()
	}
}

// dropAfterOverlaps removes the records after each gap that a damaged batch has caused.
func (r *Reader) dropAfterOverlaps(ctx context.Context, topic kgo.FetchTopic) error {
	if r.gaps == nil {
		return nil
	}
	errs := make([]error, len(topic.Partitions))
	overlap.Limited(gapsAtOnce, topic.Partitions, func(i int, _ kgo.FetchPartition) {
		errs[i] = r.dropAfterOverlap(context.WithoutCancel(ctx), topic.Topic, &topic.Partitions[i])
	})
	return cmp.Or(errs...)
}

func (r *Reader) dropAfterOverlap(ctx context.Context, topic string, p *kgo.FetchPartition) error {
	tp := TopicPartition{Topic: topic, Partition: p.Partition}
	r.mu.Lock()
	next, known := r.next[tp]
	intact := r.intact[tp]
	r.mu.Unlock()
	for i, record := range p.Records {
		if known && next >= 0 && record.Offset > max(next, p.LogStartOffset) && record.Offset >= intact {
			var err error
			for range 2 { // compaction may have rewritten a batch between two fetches
				if intact, err = r.gaps.check(ctx, tp, p.LogStartOffset, next, record.Offset); !errors.Is(err, errOverlap) {
					break
				}
			}
			if errors.Is(err, errOverlap) {
				p.Records = p.Records[:i]
				return &ReadError{Topic: topic, Err: err}
			} else if err != nil {
				return nil //nolint:nilerr // no reason to stop a read that works
			}
			r.mu.Lock()
			r.intact[tp] = intact
			r.mu.Unlock()
		}
		next, known = record.Offset+1, true
	}
	return nil
}

// check compares the batches from the second before a gap until it knows that the record after the gap has its true offset. It returns the
// offset below which all gaps are harmless.
func (g *gapChecker) check(ctx context.Context, tp TopicPartition, logStart, gap, after int64) (intact int64, _ error) {
	admin, err := g.admin(ctx)
	if err != nil {
		return 0, err
	}
	fetch := func(offset int64, bytes int) ([]byte, error) {
		ctx, cancel := context.WithTimeout(ctx, bucketWait+5*time.Second)
		defer cancel()
		topics, err := admin.ListTopicsWithInternal(ctx, tp.Topic)
		if err != nil {
			return nil, err
		}
		response, err := admin.FetchOne(ctx, topics[tp.Topic], tp.Partition, max(offset, logStart), int32(min(bytes, largestGapFetch)))
		if err != nil {
			return nil, err
		}
		return response.RecordBatches, Refusal(response.ErrorCode, nil)
	}
	batches, err := fetch(gap-1, 1)
	before, _, unreadable := protocol.NextBatch(batches)
	if err := cmp.Or(err, unreadable); err != nil {
		return 0, err
	}
	// A leader passes over the batches below the requested offset, so each fetch begins with the last batch of the previous one.
	chain := batchChain{lastFrom: min(before.BaseOffset(), gap) - 1}
	for chain.intact <= after {
		end := chain.end
		// The later attempts are for a next batch that is large, or in another segment.
		bytes := gapFetch + 8*max(len(before), len(chain.last))
		for _, attempt := range []struct {
			offset int64
			bytes  int
		}{{chain.lastFrom, bytes}, {end - 1, largestGapFetch}, {end, bytes}} {
			if batches, err = fetch(attempt.offset, attempt.bytes); err == nil {
				err = chain.add(batches)
			}
			if err != nil || chain.end > end {
				break
			}
		}
		if err != nil && chain.intact <= after { // a later overlap matters only if the reader gets there
			return 0, fmt.Errorf("partition %d %w", tp.Partition, err)
		}
		if chain.end == end {
			return end, nil
		}
	}
	return chain.intact, nil
}

// batchChain follows the batches of a log in their order.
type batchChain struct {
	last protocol.Batch
	// lastFrom is an offset at which a fetch begins with the last batch, even if that claims too high a one. end follows that batch.
	lastFrom, end int64
	// intact is the end of the last batch that is known to be in its place: it adjoins its predecessor, or stays below its successor.
	intact int64
}

func (c *batchChain) add(batches []byte) error {
	isFirst := true // a later copy is a batch with the same records that claims its predecessor's offset
	for batch := range protocol.Batches(batches) {
		isRepeated := isFirst && slices.Equal(batch, c.last)
		switch isFirst = false; {
		case c.last == nil:
		case isRepeated:
			continue
		case batch.BaseOffset() < c.end:
			return fmt.Errorf("has a batch that ends at offset %d, and the next begins at %d: %w", c.end-1, batch.BaseOffset(), errOverlap)
		case batch.BaseOffset() == c.end:
			c.lastFrom, c.intact = c.end, batch.LastOffset()+1
		default:
			c.lastFrom, c.intact = c.end, c.end
		}
		c.last, c.end = batch, batch.LastOffset()+1
	}
	return nil
}
