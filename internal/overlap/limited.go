package overlap

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// Limited calls f for each item and its index, for up to limit items at a time, and returns when all calls have returned. Unlike
// Each, it does not pass a panic on to the caller.
func Limited[T any](limit int, items []T, f func(int, T)) {
	var group errgroup.Group
	group.SetLimit(limit)
	for i, item := range items {
		group.Go(func() error {
			f(i, item)
			return nil
		})
	}
	_ = group.Wait() // no call fails
}

// UntilError is Limited for calls that can fail. After the first error or the end of ctx, it cancels the running calls and starts no
// further call. It returns that error, or the cause of the end.
func UntilError[T any](ctx context.Context, limit int, items []T, f func(context.Context, T) error) error {
	group, running := errgroup.WithContext(ctx)
	group.SetLimit(limit)
	for _, item := range items {
		if running.Err() != nil {
			break
		}
		group.Go(func() error {
			if err := running.Err(); err != nil { // Go has waited for a turn
				return err
			}
			return f(running, item)
		})
	}
	if group.Wait() != nil {
		return context.Cause(running)
	}
	return context.Cause(ctx)
}
