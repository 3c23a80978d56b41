package remote

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"
)

const (
	// A call may take callTime, and timePerMiB for each MiB that it moves.
	callTime   = 30 * time.Second
	timePerMiB = time.Second
	// Slots is how many reads (Get), and how many other calls, a store from WithDeadlines runs at once.
	Slots = 64
)

var errDeadline = errors.New("deadline")

// WithDeadlines returns a store whose calls return in time, whatever the store below does. A call that takes too long fails with
// ErrUnavailable. A call that cannot be cancelled, as on a network file system that hangs, keeps its slot until it ends, so a hanging
// store cannot use up threads or memory. Reads have slots of their own, so that uploads that hang do not stop consumers.
func WithDeadlines(store Store) Store {
	return &deadlines{store: store, reads: make(chan struct{}, Slots), others: make(chan struct{}, Slots)}
}

type deadlines struct {
	store         Store
	reads, others chan struct{}
}

// allowance is the time that a call has left.
type allowance struct {
	timer *time.Timer
	end   time.Time
}

// within runs call on a goroutine of its own, and waits for it no longer than the size allows.
func within[T any](ctx context.Context, slots chan struct{}, what, name string, size int64, call func(context.Context, *allowance) (T, error)) (T, error) {
	limit := callTime + time.Duration(min(max(size, 0)>>20, 1<<20))*timePerMiB
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	left := &allowance{timer: time.AfterFunc(limit, func() { cancel(errDeadline) }), end: time.Now().Add(limit)}
	defer left.timer.Stop()

	var none T
	late := func(why string) (T, error) {
		if errors.Is(context.Cause(ctx), errDeadline) {
			return none, fmt.Errorf("%s %s: %w: %s within %v", what, name, ErrUnavailable, why, limit)
		}
		return none, fmt.Errorf("%s %s: %w", what, name, ctx.Err())
	}
	select {
	case slots <- struct{}{}:
	case <-ctx.Done():
		return late("earlier calls did not end")
	}
	type outcome struct {
		value T
		err   error
	}
	done := make(chan outcome, 1)
	go func() {
		value, err := call(ctx, left)
		<-slots
		done <- outcome{value, err}
	}()
	select {
	case result := <-done:
		if result.err == nil || ctx.Err() == nil {
			return result.value, result.err
		}
	case <-ctx.Done():
	}
	return late("no response")
}

// Put does not count the time that content takes, because the caller may throttle an upload there. If Put gives up, one Read of
// content may still be running.
func (d *deadlines) Put(ctx context.Context, name string, content io.Reader, size int64) error {
	_, err := within(ctx, d.others, "put", name, size, func(ctx context.Context, left *allowance) (struct{}, error) {
		return struct{}{}, d.store.Put(ctx, name, &untimedReader{ctx: ctx, content: content, left: left}, size)
	})
	return err
}

// untimedReader stops the clock of a call during each Read, and reads no more once the call has returned.
type untimedReader struct {
	ctx     context.Context
	content io.Reader
	left    *allowance
}

func (r *untimedReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	remaining := time.Until(r.left.end)
	running := r.left.timer.Stop()
	n, err := r.content.Read(p)
	if running && r.ctx.Err() == nil {
		r.left.end = time.Now().Add(remaining)
		r.left.timer.Reset(remaining)
	}
	return n, err
}

func (d *deadlines) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	return within(ctx, d.reads, "get", name, length, func(ctx context.Context, _ *allowance) ([]byte, error) {
		content, err := d.store.Get(ctx, name, offset, length)
		if err == nil && int64(len(content)) != length {
			return nil, fmt.Errorf("get %s: %w: received %d of %d bytes", name, ErrShort, len(content), length)
		}
		return content, err
	})
}

func (d *deadlines) List(ctx context.Context, prefix, after string, limit int) ([]Object, error) {
	return within(ctx, d.others, "list", prefix, 0, func(ctx context.Context, _ *allowance) ([]Object, error) {
		return d.store.List(ctx, prefix, after, limit)
	})
}

func (d *deadlines) Delete(ctx context.Context, name string) error {
	_, err := within(ctx, d.others, "delete", name, 0, func(ctx context.Context, _ *allowance) (struct{}, error) {
		return struct{}{}, d.store.Delete(ctx, name)
	})
	return err
}
