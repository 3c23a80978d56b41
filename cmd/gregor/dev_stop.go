package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"
)

// devStop receives the signals that stop gregor dev. The first signal starts a shutdown. A second signal, or the shutdown's
// timeout, ends the wait for the brokers, so that gregor deletes the data and exits even if a broker hangs.
type devStop struct {
	signals, pipe chan os.Signal
	// first is the first signal, or nil.
	first os.Signal
	// abandoned means that a function is still running.
	abandoned bool
}

// newDevStop catches SIGPIPE too: a closed standard output or standard error must not end a process that has data to delete.
// The signals stay caught until the process exits. Otherwise a signal that arrives after the cleanup would replace the exit status.
func newDevStop() *devStop {
	s := &devStop{signals: make(chan os.Signal, 4), pipe: make(chan os.Signal, 1)}
	signal.Notify(s.signals, syscall.SIGINT, syscall.SIGTERM)
	if !signal.Ignored(syscall.SIGHUP) { // as under nohup
		signal.Notify(s.signals, syscall.SIGHUP)
	}
	signal.Notify(s.pipe, syscall.SIGPIPE) // not signal.Ignore, which a command would inherit
	return s
}

// run runs f with a context that the first signal ends.
func (s *devStop) run(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	done := make(chan error, 1)
	go func() { done <- f(ctx) }()
	var stuck <-chan time.Time
	for cancelled := ctx.Done(); ; {
		select {
		case err := <-done:
			return err
		case <-cancelled:
			cancelled, stuck = nil, time.After(shutdownTimeout+shutdownGrace)
		case <-stuck:
			s.abandoned = true
			return errStuck
		case received := <-s.signals:
			if s.first != nil {
				s.abandoned = true
				return nil
			}
			s.first = received
			cancel()
		}
	}
}
