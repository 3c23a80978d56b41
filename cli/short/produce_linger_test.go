package short

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowInput has a byte after each pause.
type slowInput time.Duration

func (pause slowInput) Read([]byte) (int, error) {
	time.Sleep(time.Duration(pause))
	return 1, nil
}

func TestOnlyWaitsForInputCauseFlushes(t *testing.T) {
	const reads = 30
	for _, c := range []struct {
		pause   time.Duration
		buffer  int
		flushes int32
	}{{0, 2, 0}, {idleLinger * 2 / 5, 2, reads / 3}, {time.Minute, 2, reads}, {time.Minute, 1, 1}} {
		synctest.Test(t, func(t *testing.T) {
			var flushes atomic.Int32
			in := &flushingReader{from: slowInput(c.pause), flush: func(ctx context.Context) {
				flushes.Add(1)
				<-ctx.Done() // the bubble fails if a flush never ends
			}}
			for range reads {
				if _, err := in.Read(make([]byte, c.buffer)); err != nil {
					t.Fatal(err)
				}
				time.Sleep(time.Second) // the command's own work
			}
			if got := flushes.Load(); got != c.flushes {
				t.Errorf("%+v: %d flushes", c, got)
			}
		})
	}
}
