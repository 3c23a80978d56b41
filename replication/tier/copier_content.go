package tier

import (
	"context"
	"crypto/md5"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/internal/pace"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// mostSegments bounds the files that one upload holds open.
	mostSegments = 64
	// checkBytes is how much is read and checked at a time, unless a batch is larger.
	checkBytes = 256 << 10
	// spansPerRetention limits the time between the segments of one object to that part of retention.ms. An object expires with its
	// newest record.
	spansPerRetention = 10
)

// content is the bytes of one object: ranges of segment files, and the footer. The ranges are read once to build the footer and the
// checksum, and again for each attempt to send them, so an upload needs memory for one chunk only. A range keeps its bytes whatever
// happens to the log.
type content struct {
	ctx      context.Context
	pacer    *pace.Pacer
	activity *activity
	sum      remote.Checksum
	// earlier is the footer of an earlier attempt, or nil. gather returns it if the batches are still the same.
	earlier *object.Footer

	// mu keeps close from releasing a range under a Read that an abandoned Put has left running.
	mu     sync.Mutex
	ranges []segmentRange
	// rest follows the ranges. It is the footer, or a whole object that is stored again.
	rest []byte
}

type segmentRange struct {
	slice storage.Slice
	// The bytes below `to` are sent. The slice may end with a part of a batch, which lies beyond `to`.
	to int
}

// gather collects and checks the batches from the builder's offset up to another, and returns their footer.
func (c *content) gather(log *storage.Log, b *object.Builder, upTo int64, rejectGaps bool, place object.Place) (*object.Footer, error) {
	c.activity.begin()
	defer c.activity.end()
	aborted := map[int64]object.Aborted{} // by the offset of the marker, because a transaction can overlap several ranges
	digest := md5.New()
	add := func(batch protocol.Batch) error {
		if rejectGaps && (batch.BaseOffset() > b.End() || batch.Count() <= batch.LastOffsetDelta()) {
			return errCompacted
		}
		digest.Write(batch)
		return b.Add(batch)
	}
	for b.End() < upTo && b.Bytes() < object.MaxBytes && len(c.ranges) < mostSegments {
		slice, err := log.Read(b.End(), int(object.MaxBytes-b.Bytes()), upTo, b.Bytes() == 0)
		if err != nil {
			return nil, err
		}
		if slice.Len == 0 {
			break
		}
		if cfg := log.Config(); len(c.ranges) > 0 && cfg.Delete && cfg.RetentionMs >= 0 &&
			slice.ArrivedMs()-c.ranges[0].slice.ArrivedMs() > cfg.RetentionMs/spansPerRetention {
			slice.Release()
			break
		}
		c.ranges = append(c.ranges, segmentRange{slice: slice})
		r := &c.ranges[len(c.ranges)-1]
		if r.to, err = eachBatch(&r.slice, add); err != nil {
			return nil, err
		}
		place.Arrived = max(place.Arrived, slice.ArrivedMs())
		err = slice.EachAborted(func(t storage.AbortedTxn, marker int64) {
			aborted[marker] = object.Aborted{ProducerID: t.ProducerID, FirstOffset: t.FirstOffset, LastOffset: marker}
		})
		if err != nil {
			return nil, err
		}
		if r.to < slice.Len {
			if r.to == 0 && b.Bytes() == 0 {
				return nil, fmt.Errorf("%w: the batch at offset %d is cut off", kerr.CorruptMessage, b.End())
			}
			break
		}
	}
	if b.Bytes() == 0 {
		return nil, errNoBatches
	}
	for _, marker := range slices.Sorted(maps.Keys(aborted)) {
		place.Aborted = append(place.Aborted, aborted[marker])
	}
	footer, err := b.Finish(place)
	if err != nil {
		return nil, err
	}
	if c.earlier != nil && slices.Equal(c.earlier.Chunks, footer.Chunks) {
		footer = c.earlier
	}
	c.rest = footer.Encode()
	digest.Write(c.rest)
	c.sum = remote.Checksum(digest.Sum(nil))
	return footer, nil
}

// eachBatch calls f with the whole batches of a slice, and returns how many bytes they have.
func eachBatch(slice *storage.Slice, f func(protocol.Batch) error) (done int, err error) {
	var work background.Work
	buffer := make([]byte, min(slice.Len, checkBytes))
	for done < slice.Len {
		work.Yield()
		rest := buffer[:min(len(buffer), slice.Len-done)]
		if err := slice.Fill(rest, done); err != nil {
			return done, err
		}
		last, before := done+len(rest) == slice.Len, done
		var batch protocol.Batch
		for batch, rest, err = protocol.NextBatch(rest); err == nil; batch, rest, err = protocol.NextBatch(rest) {
			if err := f(batch); err != nil {
				return done, err
			}
			done += len(batch)
		}
		switch {
		case !protocol.IsBatchShort(err):
			return done, err
		case last:
			return done, nil
		case done == before: // a batch is larger than the buffer
			buffer = make([]byte, min(2*len(buffer), slice.Len-done))
		}
	}
	return done, nil
}

// forPut returns what gather has collected.
func (c *content) forPut() *remote.Content {
	return remote.NewContent(c.sum, func() io.Reader { return background.Reader(&contentReader{content: c}) })
}

// contentReader is one attempt to send the content.
type contentReader struct {
	*content
	sent int
}

// Read implements io.Reader.
func (r *contentReader) Read(p []byte) (n int, err error) {
	r.activity.begin()
	defer r.activity.end()
	if n, err = r.readAt(p[:min(len(p), object.ChunkBytes)], r.sent); err == nil {
		r.sent += n
		err = r.pacer.Wait(r.ctx, n)
	}
	return n, err
}

// readAt reads from a position in the object, at most to the end of a range.
func (c *content) readAt(p []byte, position int) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.ranges {
		r := &c.ranges[i]
		if position < r.to {
			p = p[:min(len(p), r.to-position)]
			if err := r.slice.Fill(p, position); err != nil {
				return 0, err
			}
			return len(p), nil
		}
		position -= r.to
	}
	if position >= len(c.rest) {
		return 0, io.EOF
	}
	return copy(p, c.rest[position:]), nil
}

func (c *content) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range c.ranges {
		c.ranges[i].slice.Release()
	}
	c.ranges, c.rest = nil, nil
}

// newPacer keeps all uploads of a broker together, or all its reads of chunks, below a number of bytes per second.
func newPacer(rate func() int64) *pace.Pacer {
	return pace.New(pace.Options{Allowance: 50 * time.Millisecond, Rate: rate})
}
