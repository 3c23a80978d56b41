package rpc

import (
	"context"
	"sync"
	"time"
)

// A node that hangs does not close its connections, and is replaced long before a request to it times out. So a request
// to the holder of a role, such as the controller or a partition's leader, runs under a context of this file, and its
// caller then asks the successor.

// While returns a context that ends when the metadata no longer meets a condition. await returns once the metadata
// meets its argument. The caller must call stop.
func While[Image any](ctx context.Context, await func(context.Context, func(Image) bool) error, holds func(Image) bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var watching sync.WaitGroup
	watching.Go(func() {
		_ = await(ctx, func(img Image) bool { return !holds(img) }) // an error ends the context too
		cancel()
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}

// pollInterval is short beside an election, and longer than most requests take.
const pollInterval = 100 * time.Millisecond

// WhilePolled is While for a caller that can read the metadata but cannot wait for it, or whose requests are too frequent
// for a goroutine each. holds is called on other goroutines, and may still run when stop has returned.
func WhilePolled(ctx context.Context, holds func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var poll func()
	poll = func() {
		switch {
		case ctx.Err() != nil:
		case holds():
			time.AfterFunc(pollInterval, poll)
		default:
			cancel()
		}
	}
	first := time.AfterFunc(pollInterval, poll)
	return ctx, func() {
		first.Stop()
		cancel()
	}
}

// defaultTimeout is longer than any caller waits that has a timeout of its own.
const defaultTimeout = time.Minute

// WithDeadline gives a deadline to a context that has none. Without a deadline, a request that waits for an unreachable
// node would be carried out whenever that node returns, and could undo what was done since.
func WithDeadline(ctx context.Context) (context.Context, context.CancelFunc) {
	if _, ok := ctx.Deadline(); ok {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, defaultTimeout)
}
