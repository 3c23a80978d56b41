package overlap

import (
	"context"

	"golang.org/x/sync/semaphore"
)

// Window keeps calls in flight, such as requests to a bucket, and passes on their results in the order in which the calls began. One
// goroutine uses a Window, and has to call Close.
type Window[R any] struct {
	ctx    context.Context //nolint:containedctx // the life of the calls, which outlast Start
	cancel context.CancelFunc
	budget *semaphore.Weighted
	take   func(R) error
	calls  []*call[R]
	err    error
}

type call[R any] struct {
	// reserved is the call's part of the budget. The oldest call has none.
	reserved int64
	// result is set before done is closed.
	result R
	done   chan struct{}
}

// NewWindow returns a Window that passes each result to take, within Start and Finish. After take has failed, the Window starts no
// further call and passes on no further result.
//
// The budget limits what several Windows have in flight beyond the one call that each may make. So a single large job does not wait for
// one request after the other, and many jobs need little more memory. The unit is the caller's, such as bytes or requests. A nil
// budget has no room.
func NewWindow[R any](ctx context.Context, budget *semaphore.Weighted, take func(R) error) *Window[R] {
	w := &Window[R]{budget: budget, take: take}
	w.ctx, w.cancel = context.WithCancel(ctx)
	return w
}

// Start begins a call on a goroutine of its own. While the budget has no room for the call's weight, Start waits for the oldest results.
// It returns the first error of take.
func (w *Window[R]) Start(weight int64, do func(context.Context) R) error {
	c := &call[R]{done: make(chan struct{})}
	for w.err == nil && len(w.calls) > 0 {
		if w.budget != nil && w.budget.TryAcquire(weight) {
			c.reserved = weight
			break
		}
		w.err = w.take(w.oldest())
	}
	if w.err != nil {
		return w.err
	}
	w.calls = append(w.calls, c)
	go func() {
		defer close(c.done)
		c.result = do(w.ctx)
	}()
	return nil
}

// Finish passes on the results of all calls, and returns the first error of take.
func (w *Window[R]) Finish() error {
	for w.err == nil && len(w.calls) > 0 {
		w.err = w.take(w.oldest())
	}
	return w.err
}

// Close cancels the calls that are left, and waits for them.
func (w *Window[R]) Close() {
	w.cancel()
	for len(w.calls) > 0 {
		w.oldest()
	}
}

// oldest waits for the oldest call and removes it.
func (w *Window[R]) oldest() R {
	c := w.calls[0]
	<-c.done
	w.calls[0], w.calls = nil, w.calls[1:]
	if len(w.calls) > 0 {
		w.budget.Release(w.calls[0].reserved)
	}
	return c.result
}
