package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/protocol"
)

// No checksum covers a batch's first offset. If that is damaged, the batch overlaps a neighbor, and the client drops the overlapping records
// without a sign. All that shows is a gap on the batch's other side, so the reader looks at the batches around a gap. It does so once for a
// topic, because compaction and aborted transactions leave gaps everywhere, and each look costs some fetches.

// ChecksGaps makes Poll fail at overlapping batches. connect makes a second client, because the reader's own may be waiting in a fetch.
func (r *Reader) ChecksGaps(connect func(context.Context) (*kgo.Client, error)) {
	r.connect, r.hasGaps = connect, map[string]bool{}
}

// dropAfterOverlap removes the records after a gap that a damaged batch has caused.
func (r *Reader) dropAfterOverlap(ctx context.Context, topic string, p *kgo.FetchPartition) error {
	if r.connect == nil || r.hasGaps[topic] {
		return nil
	}
	tp := TopicPartition{Topic: topic, Partition: p.Partition}
	r.mu.Lock()
	next, known := r.next[tp]
	r.mu.Unlock()
	for i, record := range p.Records {
		if known && next >= 0 && record.Offset > max(next, p.LogStartOffset) {
			err := r.findOverlap(ctx, tp, p.LogStartOffset, next)
			if errors.Is(err, errOverlap) {
				p.Records = p.Records[:i]
				return &ReadError{Topic: topic, Err: err}
			}
			r.hasGaps[topic] = true // also after another error, which is no reason to stop a read that works
			return nil
		}
		next, known = record.Offset+1, true
	}
	return nil
}

var errOverlap = errors.New("one of them has a damaged offset")

// findOverlap compares the two batches before a gap and the two after it.
func (r *Reader) findOverlap(ctx context.Context, tp TopicPartition, logStart, gap int64) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 10*time.Second)
	defer cancel()
	client, err := r.connect(ctx)
	if err != nil {
		return err
	}
	defer client.Close()
	admin := NewAdmin(client)
	topics, err := admin.ListTopicsWithInternal(ctx, tp.Topic)
	if err != nil {
		return err
	}
	fetch := func(offset int64, bytes int) ([]byte, error) {
		response, err := admin.FetchOne(ctx, topics[tp.Topic], tp.Partition, max(offset, logStart), int32(bytes))
		if err != nil {
			return nil, err
		}
		return response.RecordBatches, Refusal(response.ErrorCode, nil)
	}
	batches, err := fetch(gap-1, 1)
	before, _, unreadable := protocol.NextBatch(batches)
	if err := cmp.Or(err, unreadable); err != nil {
		return err
	}
	// A leader passes over a batch whose offsets are all below the requested one, so the batches should come in one response.
	bytes := min(64<<10+4*len(before), 16<<20)
	for offset, end, after := min(before.BaseOffset(), gap)-1, int64(0), 0; after < 2; offset = end {
		if batches, err = fetch(offset, bytes); err != nil {
			return err
		}
		previousEnd := end
		for batch := range protocol.Batches(batches) {
			if batch.BaseOffset() < end {
				return fmt.Errorf("partition %d has a batch that ends at offset %d, and the next begins at %d: %w", tp.Partition, end-1, batch.BaseOffset(), errOverlap)
			}
			if end = batch.LastOffset() + 1; end > gap {
				after++
			}
		}
		if end <= previousEnd {
			break
		}
	}
	return nil
}
