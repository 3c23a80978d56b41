package rest

import (
	"context"
	"sync"
)

// sharedTask runs work for many requests, one run at a time. A run outlives the requests that stop waiting for it.
type sharedTask struct {
	work func() error

	mu      sync.Mutex
	running bool
	next    *taskRun
}

type taskRun struct {
	done chan struct{}
	err  error
}

// request returns a run that begins after this call, and so sees all that was acknowledged before.
func (t *sharedTask) request() *taskRun {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.next == nil {
		t.next = &taskRun{done: make(chan struct{})}
	}
	if !t.running {
		t.running = true
		go func() {
			for r := t.take(); r != nil; r = t.take() {
				r.err = t.work()
				close(r.done)
			}
		}()
	}
	return t.next
}

func (t *sharedTask) take() (r *taskRun) {
	t.mu.Lock()
	defer t.mu.Unlock()
	r, t.next, t.running = t.next, nil, t.next != nil
	return r
}

func (r *taskRun) wait(ctx context.Context) error {
	select {
	case <-r.done:
		return r.err
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
