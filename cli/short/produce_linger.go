package short

import (
	"context"
	"io"
	"time"
)

// Keys divide the lines among all partitions, so that 5 ms would give each of 1,000 partitions a batch of one or two records.
// Such lines linger for longer, as long as more input is ready.
const (
	busyLingerMs = "500"
	idleLinger   = 5 * time.Millisecond
)

// flushingReader flushes whenever the waits for input add up to idleLinger.
type flushingReader struct {
	from io.Reader
	// flush returns when its context ends.
	flush  func(context.Context)
	waited time.Duration
	// wasFull says that more input is likely to be ready. On a busy machine, even reading that can take longer than idleLinger.
	wasFull bool
}

func (r *flushingReader) Read(p []byte) (n int, err error) {
	if r.wasFull {
		n, err = r.from.Read(p)
	} else {
		n, err = r.await(p)
	}
	r.wasFull = n == len(p)
	return n, err
}

func (r *flushingReader) await(p []byte) (int, error) {
	waiting, cancel := context.WithCancel(context.Background())
	defer cancel()
	start, timer := time.Now(), time.AfterFunc(idleLinger-r.waited, func() { r.flush(waiting) })
	n, err := r.from.Read(p)
	if r.waited += time.Since(start); !timer.Stop() {
		r.waited = 0
	}
	return n, err
}
