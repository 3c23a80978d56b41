package backup

import (
	"cmp"
	"context"
	"fmt"
	"iter"

	"github.com/gregor-broker/gregor/replication/tier/object"
)

const (
	// rangeBytes is how much of an object one request loads.
	rangeBytes = 8 << 20
	// placesAhead lets a partition that is read alone load a whole object at once, or that many small objects.
	placesAhead = object.MaxBytes / object.ChunkBytes
)

// readAhead has places for the requests that run beyond the one that every partition may make. The partitions share it, so a
// single large partition does not wait for one request after the other, and many partitions need little more memory. A nil
// readAhead allows no such request.
type readAhead chan struct{}

func newReadAhead() readAhead { return make(readAhead, placesAhead) }

// reserve takes some places, or none.
func (a readAhead) reserve(places int) bool {
	for taken := range places {
		select {
		case a <- struct{}{}:
		default:
			a.release(taken)
			return false
		}
	}
	return true
}

func (a readAhead) release(places int) {
	for range places {
		<-a
	}
}

// objectChunks is some chunks of an object that follow each other.
type objectChunks struct {
	name   string
	chunks []object.Chunk
}

// rangeLoad is one request for some chunks. data and err are set before done is closed.
type rangeLoad struct {
	objectChunks
	done chan struct{}
	data []byte
	err  error
}

// firstRange returns how many chunks the first request loads, and their size.
func (o objectChunks) firstRange() (n int, size int64) {
	for ; n < len(o.chunks) && size < rangeBytes; n++ {
		size += int64(o.chunks[n].Bytes)
	}
	return n, size
}

// places is what the first request takes of a readAhead.
func (o objectChunks) places() int {
	_, size := o.firstRange()
	return int(max(min(size, rangeBytes)/object.ChunkBytes, 1))
}

// loadRange starts to load the first chunks, and removes them from rest.
func loadRange(ctx context.Context, store object.Getter, rest *objectChunks) *rangeLoad {
	n, size := rest.firstRange()
	l := &rangeLoad{objectChunks: objectChunks{rest.name, rest.chunks[:n]}, done: make(chan struct{})}
	rest.chunks = rest.chunks[n:]
	go func() {
		defer close(l.done)
		l.data, l.err = store.Get(ctx, l.name, l.chunks[0].Position, size)
	}()
	return l
}

// takeChunk gets the checked batches of a chunk, or the reason why they cannot be had.
type takeChunk func(c object.Chunk, batches []byte, why error) error

// readChunks passes the chunks of some objects to take, in order. It reads ahead into the next object, so that the download does not
// pause between objects. An error of objects is returned after the chunks before it have been taken.
func readChunks(ctx context.Context, store object.Getter, ahead readAhead, objects iter.Seq2[objectChunks, error], take takeChunk) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var loads []*rangeLoad // all but the first have reserved their places in ahead
	takeOldest := func() {
		if <-loads[0].done; err == nil {
			err = loads[0].pass(take)
		}
		if err != nil {
			stop() // the next calls only wait for the other loads to end
		}
		if loads[0], loads = nil, loads[1:]; len(loads) > 0 {
			ahead.release(loads[0].places())
		}
	}
	var listErr error
	for rest, failure := range objects {
		for listErr = failure; listErr == nil && err == nil && len(rest.chunks) > 0; {
			if len(loads) == 0 || ahead.reserve(rest.places()) {
				loads = append(loads, loadRange(ctx, store, &rest))
			} else {
				takeOldest()
			}
		}
		if listErr != nil || err != nil {
			break
		}
	}
	for len(loads) > 0 {
		takeOldest()
	}
	return cmp.Or(err, listErr)
}

func (l *rangeLoad) pass(take takeChunk) error {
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
