package backup

import (
	"context"
	"fmt"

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

// rangeLoad is one request for some chunks. data and err are set before done is closed.
type rangeLoad struct {
	chunks []object.Chunk
	done   chan struct{}
	data   []byte
	err    error
}

// loadRange starts to load the first chunks.
func loadRange(ctx context.Context, store object.Getter, name string, chunks []object.Chunk) *rangeLoad {
	n, size := 0, int64(0)
	for ; n < len(chunks) && size < rangeBytes; n++ {
		size += int64(chunks[n].Bytes)
	}
	l := &rangeLoad{chunks: chunks[:n], done: make(chan struct{})}
	go func() {
		defer close(l.done)
		l.data, l.err = store.Get(ctx, name, chunks[0].Position, size)
	}()
	return l
}

// readChunks passes the checked chunks of an object to take, in order.
func readChunks(ctx context.Context, store object.Getter, ahead readAhead, name string, chunks []object.Chunk, take func([]byte) error) (err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var loads []*rangeLoad // all but the first have reserved their place in ahead
	for {
		for err == nil && len(chunks) > 0 && (len(loads) == 0 || ahead.reserve()) {
			l := loadRange(ctx, store, name, chunks)
			loads, chunks = append(loads, l), chunks[len(l.chunks):]
		}
		if len(loads) == 0 {
			return err
		}
		if <-loads[0].done; err == nil {
			err = loads[0].pass(name, take)
		}
		if err != nil {
			stop() // the next rounds only wait for the other loads to end
		}
		if loads[0], loads = nil, loads[1:]; len(loads) > 0 {
			<-ahead
		}
	}
}

func (l *rangeLoad) pass(name string, take func([]byte) error) error {
	if l.err != nil {
		return l.err
	}
	data := l.data
	for _, c := range l.chunks {
		if err := c.Check(data[:c.Bytes]); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := take(data[:c.Bytes]); err != nil {
			return err
		}
		data = data[c.Bytes:]
	}
	return nil
}
