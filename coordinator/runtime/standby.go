package runtime

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kerr"
)

// CopiedLog is a PartitionLog that may be a copy of another cluster's log. While the log is a copy, its shard is a standby:
// the shard replays incoming records and serves read requests, but sets no timer, writes nothing and has no effect.
type CopiedLog interface {
	// OfSource says whether the log is such a copy. Once false, it stays so. The listeners of
	// OnHighWatermark are called then. A copy that was cut back grows again only in a new leader epoch.
	OfSource() bool
}

// Read is Call for a handler that changes nothing. A standby shard runs it, too.
func Read[S Shard](ctx context.Context, c Caller[S], partition int32, h Handler[S]) (any, error) {
	s := StartRead(ctx, c, partition, h)
	s.Wait(ctx, nil)
	return s.Result()
}

// Sleeper is the progress of a standby shard.
type Sleeper struct {
	// Replayed is the offset after the last record that it has.
	Replayed int64
	// Err says why its last load failed.
	Err error
}

// Sleepers lists the standby shards, by partition.
func (r *Runtime[S]) Sleepers() map[int32]Sleeper {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[int32]Sleeper{}
	for p, l := range r.shards {
		if s := l.standbyStatus.Load(); s != nil {
			out[p] = *s
		}
	}
	return out
}

func (l *loop[S]) ofSource() bool {
	c, ok := l.log.(CopiedLog)
	return ok && c.OfSource()
}

// noteLoad publishes the progress of a load for Sleepers.
func (l *loop[S]) noteLoad(err error) {
	if l.standby {
		l.standbyStatus.Store(&Sleeper{Err: err})
	} else {
		l.standbyStatus.Store(nil)
	}
}

var errLogChanged = errors.New("the log was cut back, or begins anew")

// sleep replays the log until it is ours or the shard stops. After an error the shard has to be loaded again.
func (l *loop[S]) sleep() error {
	for l.standby {
		queue, stopped := l.take()
		if stopped {
			failCalls(queue, l.errNotCoordinator())
			return nil
		}
		// In this order: who has seen the switch is not turned away, and the log's end is its last.
		l.standby = l.ofSource()
		if err := l.catchUp(); err != nil {
			failCalls(queue, l.errLoading())
			return err
		}
		if !l.standby {
			l.standbyStatus.Store(nil)
			l.mu.Lock()
			l.queue = append(queue, l.queue...)
			l.mu.Unlock()
			return nil
		}
		l.standbyStatus.Store(&Sleeper{Replayed: l.next})
		for _, c := range queue {
			l.handleStandby(c)
		}
		l.release()
		<-l.wake
	}
	return nil
}

// catchUp replays what was copied meanwhile.
func (l *loop[S]) catchUp() error {
	l.highWatermark.Store(0) // that of a copy can fall
	start, hw, end, err := l.log.Bounds()
	if err != nil {
		return err
	}
	if l.next < start || l.next > end {
		return errLogChanged
	}
	l.raiseHighWatermark(hw)
	_, err = l.replayTo(end)
	return err
}

func (l *loop[S]) handleStandby(c *call[S]) {
	if !c.reads {
		c.reply <- outcome{err: l.errLoading()}
		return
	}
	l.tickets++
	t := l.tickets
	l.waiting[t] = c.reply
	if r, _ := c.run(l.shard, l.o.Now(), t); len(r.Records) == 0 && r.Marker == nil {
		for _, reply := range r.Replies {
			l.park(reply, false)
		}
	}
	l.rejectNow(t, kerr.CoordinatorLoadInProgress) // unless it has its reply
}
