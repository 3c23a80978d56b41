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
	// rangesAhead lets a partition that is read alone load a whole object at once.
	rangesAhead = object.MaxBytes / rangeBytes
)

// readAhead has a value for each range that is loaded beyond the one that every partition may load. The partitions share it, so a
// single large partition does not wait for one request after the other, and many partitions need little more memory. A nil
// readAhead allows no such range.
type readAhead chan struct{}

func newReadAhead() readAhead { return make(readAhead, rangesAhead) }

func (a readAhead) reserve() bool {
	select {
	case a <- struct{}{}:
		return true
	default:
		return false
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

// loadRange starts to load the first chunks, and removes them from rest.
func loadRange(ctx context.Context, store object.Getter, rest *objectChunks) *rangeLoad {
	n, size := 0, int64(0)
	for ; n < len(rest.chunks) && size < rangeBytes; n++ {
		size += int64(rest.chunks[n].Bytes)
	}
	l := &rangeLoad{objectChunks: objectChunks{rest.name, rest.chunks[:n]}, done: make(chan struct{})}
	rest.chunks = rest.chunks[n:]
	go func() {
		defer close(l.done)
		l.data, l.err = store.Get(ctx, l.name, l.chunks[0].Position, size)
	}()
	return l
}

// takeChunk gets a chunk whose bytes have been checked.
type takeChunk func(c object.Chunk, batches []byte) error

// only is the sequence of one object.
func (o objectChunks) only(yield func(objectChunks, error) bool) { yield(o, nil) }

// readChunks passes the chunks of some objects to take, in order. It reads ahead into the next object, so that the download does not
// pause between objects. An error of objects is returned after the chunks before it have been taken.
func readChunks(ctx context.Context, store object.Getter, ahead readAhead, objects iter.Seq2[objectChunks, error], take takeChunk) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var loads []*rangeLoad // all but the first have reserved their place in ahead
	takeOldest := func() {
		if <-loads[0].done; err == nil {
			err = loads[0].pass(take)
		}
		if err != nil {
			stop() // the next calls only wait for the other loads to end
		}
		if loads[0], loads = nil, loads[1:]; len(loads) > 0 {
			<-ahead
		}
	}
	var listErr error
	for rest, failure := range objects {
		for listErr = failure; listErr == nil && err == nil && len(rest.chunks) > 0; {
			if len(loads) == 0 || ahead.reserve() {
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
	if l.err != nil {
		return l.err
	}
	data := l.data
	for _, c := range l.chunks {
		if err := c.Check(data[:c.Bytes]); err != nil {
			return fmt.Errorf("%s: %w", l.name, err)
		}
		if err := take(c, data[:c.Bytes]); err != nil {
			return err
		}
		data = data[c.Bytes:]
	}
	return nil
}
