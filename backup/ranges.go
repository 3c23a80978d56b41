package backup

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// objectChunks is some chunks of an object that follow each other.
type objectChunks struct {
	name   string
	chunks []object.Chunk
}

// takeNextRange returns the chunks that the next request loads, and their size. It removes these chunks from o.
func (o *objectChunks) takeNextRange(enough int64) (first objectChunks, size int64) {
	n := 0
	for ; n < len(o.chunks) && size < enough; n++ {
		size += int64(o.chunks[n].Bytes)
	}
	first, o.chunks = objectChunks{o.name, o.chunks[:n]}, o.chunks[n:]
	return first, size
}

// loadedRange is the result of one request for some chunks.
type loadedRange struct {
	objectChunks
	data []byte
	err  error
}

// takeChunk gets the checked batches of a chunk, or the reason why they cannot be had.
type takeChunk func(c object.Chunk, batches []byte, why error) error

// readChunks passes the chunks of some objects to take, in order. It reads ahead into the next object, so that the download does not
// pause between objects. An error of objects is returned after the chunks before it have been taken.
func readChunks(ctx context.Context, store object.Getter, limits rangeLimits, objects iter.Seq2[objectChunks, error], take takeChunk) error {
	loads := overlap.NewWindow(ctx, limits.ahead, func(l loadedRange) error { return l.pass(take) })
	defer loads.Close()
	for rest, listErr := range objects {
		if listErr != nil {
			return cmp.Or(loads.Finish(), listErr)
		}
		for len(rest.chunks) > 0 {
			next, size := rest.takeNextRange(limits.bytes)
			weight := max(min(size, limits.bytes), limits.bytes*rangesAhead/footersAhead) // as many small objects as footers
			err := loads.Start(weight, func(ctx context.Context) loadedRange {
				data, err := store.Get(ctx, next.name, next.chunks[0].Position, size)
				return loadedRange{next, data, err}
			})
			if err != nil {
				return err
			}
		}
	}
	return loads.Finish()
}

func (l loadedRange) pass(take takeChunk) error {
	data := l.data
	for _, c := range l.chunks {
		var batches []byte
		why := l.err
		if why == nil {
			batches, data = data[:c.Bytes], data[c.Bytes:]
			if err := c.Check(batches); err != nil {
				batches, why = nil, fmt.Errorf("%s: %w", l.name, err)
			}
		}
		if err := take(c, batches, why); err != nil {
			return err
		}
	}
	return nil
}
