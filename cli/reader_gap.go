package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/backoff"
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

// gap is where a reader has got a higher offset than it expected.
type gap struct {
	TopicPartition
	expected, got int64
	// logStart and highWatermark are from the reader's response.
	logStart, highWatermark int64
}

// gapChecker has a client of its own, because the reader's may be waiting in a fetch.
type gapChecker struct {
	// command outlasts a poll, whose records are of no use unchecked.
	command context.Context
	timeout time.Duration
	connect func(...kgo.Opt) (*kgo.Client, error)
	mu      sync.Mutex
	client  *kgo.Client
}

// ChecksGaps makes Poll fail at overlapping batches, and at a gap that it cannot check. A reader with an end retries a check for timeout,
// and others until ctx ends. connect is called at the first gap.
func (r *Reader) ChecksGaps(ctx context.Context, timeout time.Duration, connect func(...kgo.Opt) (*kgo.Client, error)) {
	r.gaps = &gapChecker{command: ctx, timeout: timeout, connect: connect}
}

// firstGapPause is also the age up to which the checker's metadata is cached, so that each retry finds a new leader.
const firstGapPause = 100 * time.Millisecond

func (g *gapChecker) admin() (_ *Admin, err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.client == nil {
		if g.client, err = g.connect(kgo.MetadataMinAge(firstGapPause)); err != nil {
			return nil, err
		}
	}
	admin := NewAdmin(g.client)
	admin.SetRequestTimeout(g.timeout)
	return admin, nil
}

func (g *gapChecker) close() {
	if g != nil && g.client != nil {
		g.client.Close()
	}
}

// dropAfterBadGaps removes the records after each gap that has not proved harmless.
func (r *Reader) dropAfterBadGaps(topic kgo.FetchTopic) (failure error) {
	if r.gaps == nil {
		return nil
	}
	passed := make([]int, len(topic.Partitions))
	overlap.Limited(gapsAtOnce, topic.Partitions, func(i int, p kgo.FetchPartition) {
		passed[i], _ = r.passGaps(topic.Topic, p, func(at gap) (int64, error) { return r.gaps.check(at, true) })
	})
	// The second opinion also covers a batch that compaction has rewritten between two fetches. It takes one partition at a time and does
	// not read ahead, because a slow network may have caused the failure.
	for i, p := range topic.Partitions {
		if passed[i] < len(p.Records) && failure == nil {
			passed[i], failure = r.passGaps(topic.Topic, p, r.recheck)
		}
		topic.Partitions[i].Records = p.Records[:passed[i]]
	}
	return failure
}

// passGaps counts the records before the first gap whose check fails.
func (r *Reader) passGaps(topic string, p kgo.FetchPartition, check func(gap) (int64, error)) (int, error) {
	tp := TopicPartition{Topic: topic, Partition: p.Partition}
	r.mu.Lock()
	next, known := r.next[tp]
	intact := r.intact[tp]
	r.mu.Unlock()
	for i, record := range p.Records {
		if known && next >= 0 && record.Offset > max(next, p.LogStartOffset) && record.Offset >= intact {
			var err error
			if intact, err = check(gap{tp, next, record.Offset, p.LogStartOffset, p.HighWatermark}); err != nil {
				return i, &ReadError{Topic: topic, Err: err}
			}
			r.mu.Lock()
			r.intact[tp] = intact
			r.mu.Unlock()
		}
		next, known = record.Offset+1, true
	}
	return len(p.Records), nil
}

// recheck outlasts the failures that the reader's client outlasts, such as a change of the leader.
func (r *Reader) recheck(at gap) (int64, error) {
	pause := backoff.Backoff{First: firstGapPause, Longest: time.Second}
	for began := time.Now(); ; {
		intact, err := r.gaps.check(at, false)
		if errors.Is(err, kerr.OffsetOutOfRange) {
			if start := r.gaps.logStart(at.TopicPartition); start >= at.got { // retention has removed the gap
				return start, nil
			} else if start > at.logStart {
				at.logStart = start
				continue
			}
		}
		isDeleted := errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.UnknownTopicID)
		switch {
		case err == nil || errors.Is(err, errOverlap):
			return intact, err
		case isDeleted && !r.hasEnd: // the reader waits for a new topic
			return at.highWatermark, nil
		case !mayPass(err) || r.hasEnd && time.Since(began) >= r.gaps.timeout || pause.Wait(r.gaps.command) != nil:
			return 0, fmt.Errorf("cannot check whether partition %d has records before offset %d: %w", at.Partition, at.got, Refused(err))
		}
	}
}

// mayPass is false for damage, and for a rejection that a retry would get again.
func mayPass(err error) bool {
	if rejection, ok := errors.AsType[*Error](Refused(err)); ok {
		return rejection.Code != kerr.CorruptMessage.Code && kerr.IsRetriable(kerr.ErrorForCode(rejection.Code))
	}
	return true
}

// logStart is 0 if the leader does not tell.
func (g *gapChecker) logStart(tp TopicPartition) int64 {
	admin, err := g.admin()
	if err != nil {
		return 0
	}
	starts, _ := admin.OffsetsAt(g.command, []TopicPartition{tp}, Earliest) // the caller has an error to report
	return starts.Known()[tp]
}

// fetch returns the batches from an offset on. It fails at a new leader that does not yet show the record after the gap.
func (g *gapChecker) fetch(at gap, offset int64, bytes int) ([]byte, error) {
	admin, err := g.admin()
	if err != nil {
		return nil, err
	}
	topics, err := admin.ListTopicsWithInternal(g.command, at.Topic)
	topic := topics[at.Topic]
	if err = cmp.Or(err, topic.Err); err != nil {
		return nil, err
	} else if topic.Partitions[at.Partition].Leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	response, err := admin.FetchOne(g.command, topic, at.Partition, max(offset, at.logStart), int32(min(bytes, largestGapFetch)))
	switch {
	case err != nil:
		return nil, err
	case response.ErrorCode == 0 && response.HighWatermark < min(at.got+1, at.highWatermark):
		return nil, kerr.OffsetNotAvailable
	}
	return response.RecordBatches, kerr.ErrorForCode(response.ErrorCode)
}

// check compares the batches from the second before a gap until it knows that the record after the gap has its true offset. It returns the
// offset below which all gaps are harmless.
func (g *gapChecker) check(at gap, readsAhead bool) (intact int64, _ error) {
	batches, err := g.fetch(at, at.expected-1, 1)
	if err != nil {
		return 0, err
	}
	before, _, err := protocol.NextBatch(batches)
	if len(batches) == 0 || errors.Is(err, protocol.ErrBatchOldMagic) { // compaction has removed the rest, or there are no batches to compare
		return at.got + 1, nil
	} else if err != nil {
		return 0, kerr.CorruptMessage
	}
	// A leader passes over the batches below the requested offset, so each fetch begins with the last batch of the previous one.
	chain := batchChain{lastFrom: min(before.BaseOffset(), at.expected) - 1}
	for chain.intact <= at.got {
		end := chain.end
		bytes := gapFetch/16 + 3*max(len(before), len(chain.last))
		if readsAhead {
			bytes = gapFetch + 8*max(len(before), len(chain.last))
		}
		// The later attempts are for a next batch that is large, or in another segment.
		for _, attempt := range []struct {
			offset int64
			bytes  int
		}{{chain.lastFrom, bytes}, {end - 1, largestGapFetch}, {end, bytes}} {
			if batches, err = g.fetch(at, attempt.offset, attempt.bytes); err == nil {
				err = chain.add(batches)
			}
			if err != nil || chain.end > end {
				break
			}
		}
		switch {
		case chain.intact > at.got: // a later overlap matters only if the reader gets there
		case errors.Is(err, errOverlap):
			return 0, fmt.Errorf("partition %d %w", at.Partition, err)
		case err != nil:
			return 0, err
		case chain.end == end:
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
