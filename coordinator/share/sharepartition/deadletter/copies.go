package deadletter

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage/inflate"
)

// content is what a letter copies of its record, and how the producer had compressed it.
type content struct {
	key, value []byte
	headers    []protocol.RecordHeader
	codec      protocol.Codec
	// missing says what was not copied, and why. It is empty if the whole record was copied.
	missing string
}

// headerPrefix begins the names of the headers that say why a record is in the dead-letter queue.
const headerPrefix = "__dlq.errors."

// A record can have millions of empty headers. Each takes perHeader bytes in memory, which is more than its lengths take in a batch.
const maxHeaders, perHeader = 10_000, 48

func (c content) size() int {
	n := len(c.key) + len(c.value)
	for _, h := range c.headers {
		n += perHeader + len(h.Key) + len(h.Value)
	}
	return n
}

func (c content) isEmpty() bool { return c.size() == 0 }

// reduced leaves out the headers, or else everything.
func (c content) reduced() content {
	if len(c.headers) == 0 {
		return content{missing: missingTooLarge}
	}
	c.headers, c.missing = nil, missingHeaders
	return c
}

// The values of the header that says why a dead-letter record lacks the original record, or a part of it.
const (
	missingUnreadable  = "The record was deleted or could not be read."
	missingUnavailable = "The record could not be read from the bucket."
	missingTooLarge    = "The record is too large for the dead-letter topic."
	missingHeaders     = "The headers are too large for the dead-letter topic."
)

// copies reads records of a log in the order of their offsets. It has one batch unpacked at a
// time.
type copies struct {
	// ctx bounds the waits for records that are in the bucket.
	ctx context.Context
	log *replication.Partition
	// maxDecompressed bounds a batch in memory. The log may have larger batches, which were checked piece by piece.
	maxDecompressed int
	// next is the offset from which the log is read on, batches what was read before that.
	next    int64
	batches []byte
	// records are the rest of the batch that is unpacked, and base is its first offset.
	records protocol.RecordReader
	base    int64
	// offset and content are those of the record that was read last.
	offset  int64
	content content
	// err is why a record could not be copied.
	err error
	// unavailable is why the bucket could not be read. The records still exist, so their letters are tried again.
	unavailable error
	// The records below skipped are in the bucket, and are not read.
	skipped int64
}

// readBytes is how much is read at a time to copy records.
const readBytes = 1 << 20

// copiesOf returns the records of a log from an offset on.
func copiesOf(ctx context.Context, log *replication.Partition, first, memoryLimit int64) *copies {
	return &copies{ctx: ctx, log: log, maxDecompressed: inflate.WholeBatchLimit(memoryLimit), next: first, offset: first - 1}
}

// skipBucket continues with the first record on disk.
func (c *copies) skipBucket() {
	c.skipped = c.log.Snapshot().LocalStart
	c.next = max(c.next, c.skipped)
}

// at returns the record with an offset, which is no lower than at the last call. Of one that is
// gone or cannot be read there is only the reason.
func (c *copies) at(offset int64) content {
	if offset < c.skipped {
		return content{missing: missingUnavailable}
	}
	for c.offset < offset {
		if r, ok := c.records.Skim(); ok {
			c.offset = c.base + int64(r.OffsetDelta)
			c.content.key, c.content.value = r.Key, r.Value
			continue
		}
		if err := c.records.Err(); err != nil {
			c.err = err
		}
		if c.records = protocol.NewRecordReader(nil, 0); len(c.batches) == 0 && !c.read() {
			c.offset = math.MaxInt64 // there are no more
			break
		}
		if err := c.unpack(); err != nil {
			c.err = err
		}
	}
	if c.offset != offset {
		return content{missing: missingUnreadable}
	}
	whole := c.content
	for h := range c.records.LastHeaders {
		if len(whole.headers) == maxHeaders {
			return whole.reduced()
		}
		if !bytes.HasPrefix(h.Key, []byte(headerPrefix)) { // those of a replayed dead letter would contradict the new ones
			whole.headers = append(whole.headers, h)
		}
	}
	return whole
}

// unpack goes on to the next batch. One that cannot be unpacked is left out.
func (c *copies) unpack() error {
	b, rest, err := protocol.NextBatch(c.batches)
	if c.batches = rest; err != nil {
		c.batches = nil
		return err
	}
	if b.IsControl() {
		return nil
	}
	records := b.Records(c.maxDecompressed)
	if err := records.Err(); err != nil {
		return fmt.Errorf("batch at %d: %w", b.BaseOffset(), err)
	}
	c.records, c.base, c.content.codec = records, b.BaseOffset(), b.Codec()
	return nil
}

// read reads some batches.
func (c *copies) read() bool {
	var (
		data []byte
		next int64
	)
	err := replication.Await(c.ctx, func() (err error) {
		data, next, err = c.log.ReadBytes(nil, c.next, readBytes)
		return err
	})
	if errors.Is(err, kerr.OffsetOutOfRange) {
		// Retention took the first ones.
		if start := c.log.Snapshot().LogStart; start > c.next {
			c.next = start
			return c.read()
		}
		return false
	}
	if err != nil {
		if c.err = err; c.next < c.log.Snapshot().LocalStart {
			c.unavailable = fmt.Errorf("%w: %w", errBucket, err)
		}
		return false
	}
	c.batches, c.next = data, next
	return len(data) > 0
}
