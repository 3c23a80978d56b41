package runtime

import "context"

// Started is a Call whose handler has its place in the shard's queue, and whose reply may still be to come.
type Started[S Shard] struct {
	// call is nil once the outcome is known.
	call    *call[S]
	outcome outcome
}

// Start begins a Call. A shard runs the handlers that one goroutine has started in their order.
func Start[S Shard](ctx context.Context, c Caller[S], partition int32, h Handler[S]) (s Started[S]) {
	if r, ok := c.(*Runtime[S]); ok {
		return r.start(partition, h, false)
	}
	s.outcome.response, s.outcome.err = c.Call(ctx, partition, h)
	return s
}

// StartRead begins a Read.
func StartRead[S Shard](ctx context.Context, c Caller[S], partition int32, h Handler[S]) Started[S] {
	if r, ok := c.(*Runtime[S]); ok {
		return r.start(partition, h, true)
	}
	return Start(ctx, c, partition, h)
}

// Decided reports whether Result is valid.
func (s *Started[S]) Decided() bool {
	if s.call != nil && len(s.call.reply) > 0 {
		s.outcome, s.call = <-s.call.reply, nil
	}
	return s.call == nil
}

// Wait waits for the reply or for the end of ctx. It returns false if interrupt is ready first, and may then be called again.
func (s *Started[S]) Wait(ctx context.Context, interrupt <-chan struct{}) bool {
	if s.Decided() {
		return true
	}
	select {
	case s.outcome = <-s.call.reply:
	case <-ctx.Done():
		s.call.abandon()
		s.outcome.err = ctx.Err()
	case <-interrupt:
		return false
	}
	s.call = nil
	return true
}

// Result is what Call would have returned.
func (s *Started[S]) Result() (any, error) { return s.outcome.response, s.outcome.err }
