package tier

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// leastWeight is what even the smallest task counts, so that the number of tasks in flight has a limit too.
const leastWeight = 4 << 20

// stallTime is how long an upload may move no bytes before another task gets its budget.
const stallTime = 3 * time.Second

// task is the state of one kind of work on a partition.
type task struct {
	// busy says that the task is queued or running, and cancel ends a task that is running.
	busy   bool
	cancel context.CancelFunc
	// backlog is how many bytes the task has yet to move, as of the last offer.
	backlog int64
	// err is the result of the last attempt. The next attempt waits until notBefore.
	err       error
	failures  int
	notBefore time.Time
}

// weight is the bytes that one run of the task has in flight.
func (t *task) weight() int64 { return min(max(t.backlog, leastWeight), object.MaxBytes) }

// queue has the partitions that wait for one kind of task, in the order of their arrival. It is under Copier.mu.
type queue struct {
	do      func(context.Context, *partition) (more bool, err error)
	waiting []queued
	ready   chan struct{}
	// The bytes in flight have two budgets, and each is a number of free bytes. inTurn goes to the task that has waited longest, and
	// byBacklog to the task with the largest backlog. So neither many small tasks nor a few large ones can hold up the others.
	inTurn, byBacklog int64
	// objects is the size of byBacklog. It follows wantedObjects, unless that is nil.
	objects       int64
	wantedObjects func() int64
	running       int
	// stalled counts the running tasks that take no budget; see holdBudget.
	stalled, mostStalled int
	// While the whole bucket fails, one task at a time tries it, after a pause. outages counts the attempts that have failed in a row.
	outages     int
	pausedUntil time.Time
}

type queued struct {
	part *partition
	task *task
}

// newQueue returns a queue whose budget by backlog has room for so many objects of the largest size. The other budget has room for one.
func newQueue(do func(context.Context, *partition) (bool, error), objects int64) *queue {
	return &queue{do: do, ready: make(chan struct{}, 1), inTurn: object.MaxBytes, byBacklog: objects * object.MaxBytes, objects: objects}
}

// resize applies a changed setting. A budget that shrinks below the running tasks is negative until they end.
func (q *queue) resize() {
	if q.wantedObjects != nil {
		wanted := q.wantedObjects()
		q.byBacklog, q.objects = q.byBacklog+(wanted-q.objects)*object.MaxBytes, wanted
	}
}

// offer queues a task unless it is busy or pausing.
func (q *queue) offer(part *partition, t *task, backlog int64, now time.Time) {
	if t.backlog = backlog; !t.busy && !now.Before(t.notBefore) {
		t.busy, q.waiting = true, append(q.waiting, queued{part, t})
		signal(q.ready)
	}
}

// take removes the next task that may run now, and returns the budget that it runs on, or nil. No task overtakes the one for which a
// budget is waiting to have room.
func (q *queue) take(now time.Time) (next queued, budget *int64) {
	if len(q.waiting) == 0 || q.outages > 0 && (q.running > 0 || now.Before(q.pausedUntil)) {
		return next, nil
	}
	next, budget = q.waiting[0], &q.inTurn
	if next.task.weight() > q.inTurn && q.byBacklog >= leastWeight {
		next, budget = slices.MaxFunc(q.waiting, func(a, b queued) int { return cmp.Compare(a.task.backlog, b.task.backlog) }), &q.byBacklog
	}
	if next.task.weight() > *budget {
		return next, nil
	}
	i := slices.Index(q.waiting, next)
	q.waiting = slices.Delete(q.waiting, i, i+1)
	return next, budget
}

// serve runs the tasks of a queue until ctx ends.
func (c *Copier) serve(ctx context.Context, q *queue) {
	var tasks sync.WaitGroup
	defer tasks.Wait()
	for ctx.Err() == nil {
		now := c.o.Now()
		c.mu.Lock()
		q.resize()
		next, budget := q.take(now)
		if budget != nil {
			weight := next.task.weight()
			own, cancel := context.WithCancel(ctx)
			*budget, q.running, next.task.cancel = *budget-weight, q.running+1, cancel
			ended := make(chan struct{})
			tasks.Go(func() { c.holdBudget(q, budget, weight, &next.part.activity, ended) })
			tasks.Go(func() {
				defer close(ended)
				defer cancel()
				c.run(own, q, next)
			})
		}
		var resume <-chan time.Time
		if pause := q.pausedUntil.Sub(now); q.outages > 0 && pause > 0 {
			resume = time.After(pause)
		}
		c.mu.Unlock()
		if budget == nil {
			select {
			case <-q.ready:
			case <-resume:
			case <-ctx.Done():
			}
		}
	}
}

// holdBudget gives the weight of a task back to its budget when the task has ended, and for as long as the task only waits for a
// response. A budget is for bytes that move, and a few requests that hang would otherwise use it up.
func (c *Copier) holdBudget(q *queue, budget *int64, weight int64, a *activity, ended <-chan struct{}) {
	ticker := time.NewTicker(stallTime)
	defer ticker.Stop()
	for running, stalled := true, false; running; {
		select {
		case <-ticker.C:
		case <-ended:
			running = false
		}
		c.mu.Lock()
		if stalled {
			*budget, q.stalled = *budget-weight, q.stalled-1
		}
		if stalled = running && q.stalled < q.mostStalled && a.idle(); stalled {
			*budget, q.stalled = *budget+weight, q.stalled+1
		} else if !running {
			*budget, q.running = *budget+weight, q.running-1
		}
		c.mu.Unlock()
		signal(q.ready)
	}
}

// activity tells an upload that reads its disk or is throttled from one that waits for the store.
type activity struct {
	steps atomic.Int32
	moved atomic.Bool
}

func (a *activity) begin() { a.steps.Add(1) }

func (a *activity) end() {
	a.moved.Store(true)
	a.steps.Add(-1)
}

// idle says that no step has run since the last call.
func (a *activity) idle() bool { return a.steps.Load() == 0 && !a.moved.Swap(false) }

// run does a task once. A task that reports more work goes to the end of the queue.
func (c *Copier) run(ctx context.Context, q *queue, next queued) {
	more, err := q.do(ctx, next.part)
	outage := !superseded(err) && c.wholeBucketFails(ctx, err)
	if superseded(err) || ctx.Err() != nil {
		more, err, outage = false, nil, false
	}
	now, t := c.o.Now(), next.task
	c.mu.Lock()
	failures := t.failures
	if t.busy, t.cancel, t.err = false, nil, err; err != nil {
		t.notBefore, t.failures = now.Add(pauseAfter(failures)), failures+1
		c.counters.add(next.part.p.Topic(), TopicCopies{Errors: 1})
	} else {
		t.notBefore, t.failures = now, 0
	}
	switch {
	case !outage:
		q.outages = 0
	case q.outages == 0 || !now.Before(q.pausedUntil): // the tasks that were in flight together count once
		q.pausedUntil, q.outages = now.Add(pauseAfter(q.outages)), q.outages+1
	}
	if outage && c.o.Bucket.lacksID.Load() {
		c.markAllUnverified()
	}
	if more {
		q.offer(next.part, t, t.backlog, now)
	}
	c.mu.Unlock()
	if ctx.Err() == nil {
		c.logResult(next.part.p, err, outage, failures)
	}
}

// pauseAfter returns the pause after a failure that has followed so many others.
func pauseAfter(failures int) time.Duration {
	return backoff.Jitter(backoff.Doubled(time.Second, time.Minute, failures))
}
