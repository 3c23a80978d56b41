package tier

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/pace"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// CopierOptions is what a Copier needs. All fields are required.
type CopierOptions struct {
	Store  remote.Store
	Bucket *Bucket
	// URL names the bucket in messages, and has no secret.
	URL    string
	Dirs   []string
	Config *config.Values
	Image  func() *metadata.Image
	// AlterTier is Controller.AlterTier.
	AlterTier func(context.Context, []metadata.TierChange) ([]metadata.TierResult, error)
	// AskProducers sends a request to another broker, which calls Partition.ProducersAtStart.
	AskProducers func(ctx context.Context, leader int32, req replication.ProducersRequest) ([]byte, error)
	Now          func() time.Time
	Log          zerolog.Logger
}

// Copier copies the partitions that this broker leads to the bucket, and keeps their tier keys. It implements replication.Tiering.
type Copier struct {
	o    CopierOptions
	dirs map[string]*directory
	// interval is remote.log.manager.task.interval.ms: how often retention is checked.
	interval time.Duration
	pacer    *pace.Pacer

	// mu guards the map, the queues of the directories, and the fields of each partition that say so. No I/O happens under it.
	mu         sync.Mutex
	partitions map[*replication.Partition]*partition
	counters   copyCounters
}

const (
	uploadsPerDir = 2
	// alterTimeout bounds a request to the controller.
	alterTimeout = 10 * time.Second
	// The pause after a failure doubles from firstPause to lastPause.
	firstPause, lastPause = time.Second, time.Minute
)

// NewCopier starts nothing.
func NewCopier(o CopierOptions) *Copier {
	c := &Copier{
		o: o, dirs: map[string]*directory{}, partitions: map[*replication.Partition]*partition{},
		interval: o.Config.Duration("remote.log.manager.task.interval.ms"),
	}
	c.pacer = newPacer(func() int64 { return o.Config.Int64("remote.log.manager.copy.max.bytes.per.second") })
	for _, path := range o.Dirs {
		c.dirs[path] = &directory{path: path, wake: make(chan struct{}, 1), uploads: newQueue(), expiries: newQueue()}
	}
	return c
}

// Run works until ctx ends.
func (c *Copier) Run(ctx context.Context, partitions *replication.Manager) {
	var running sync.WaitGroup
	for _, path := range c.o.Dirs {
		d := c.dirs[path]
		running.Go(func() { c.scanLoop(ctx, d, partitions) })
		running.Go(func() { c.work(ctx, d.expiries, c.expire) })
		for range uploadsPerDir {
			running.Go(func() { c.work(ctx, d.uploads, c.copyNext) })
		}
	}
	running.Wait()
}

// Wake implements replication.Tiering.
func (c *Copier) Wake(p *replication.Partition) {
	if d := c.dirs[p.LogDir()]; d != nil {
		signal(d.wake)
	}
}

// LeadersProducers implements replication.Tiering.
func (c *Copier) LeadersProducers(ctx context.Context, leader int32, req replication.ProducersRequest) ([]byte, error) {
	state, err := c.o.AskProducers(ctx, leader, req)
	c.countProducerRequest(req.Topic, err)
	return state, err
}

// Trouble implements replication.Tiering.
func (c *Copier) Trouble() error {
	for _, path := range c.o.Dirs {
		if err := c.dirs[path].trouble.Load(); err != nil {
			return fmt.Errorf("records cannot be copied to the bucket %s: %w", c.o.URL, *err)
		}
	}
	return nil
}

func signal(ch chan struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// partition is what the copier remembers of a partition that this broker leads. None of it has to survive a restart.
type partition struct {
	p *replication.Partition
	// oldest is the oldest object that retention has last left. Only the expiry task uses it.
	oldest object.Entry

	// These fields are under Copier.mu.
	dir            *directory
	listing        int64 // the last listing of dir that found the broker leading
	upload, expiry task
	// waitingSince is when committed records were first seen that are not copied, and dueSince when their copy became due. Both are
	// zero if there are none.
	waitingSince, dueSince time.Time
	// wantsSeries says why the partition needs a new series although its key continues the log, or is empty.
	wantsSeries string
	// series is a whole copy that is under way. An upload that is running owns its content.
	series    *series
	gauges    TopicCopies
	retention RetentionUse
}

// task is the state of one kind of work on a partition.
type task struct {
	// busy says that the task is queued or running.
	busy bool
	// err is the result of the last attempt. The next attempt waits until notBefore.
	err       error
	failures  int
	notBefore time.Time
}

// queue has the partitions that wait for one kind of task, in their order. It is under Copier.mu.
type queue struct {
	waiting []queued
	ready   chan struct{}
}

type queued struct {
	part *partition
	task *task
}

func newQueue() *queue { return &queue{ready: make(chan struct{}, 1)} }

// offer queues a task unless it is busy or pausing.
func (q *queue) offer(part *partition, t *task, now time.Time) {
	if !t.busy && !now.Before(t.notBefore) {
		t.busy, q.waiting = true, append(q.waiting, queued{part, t})
		signal(q.ready)
	}
}

func (c *Copier) take(ctx context.Context, q *queue) (queued, bool) {
	for ctx.Err() == nil {
		c.mu.Lock()
		if len(q.waiting) > 0 {
			next := q.waiting[0]
			if q.waiting = q.waiting[1:]; len(q.waiting) > 0 {
				signal(q.ready)
			}
			c.mu.Unlock()
			return next, true
		}
		c.mu.Unlock()
		select {
		case <-q.ready:
		case <-ctx.Done():
		}
	}
	return queued{}, false
}

// work does the tasks of a queue. A task that reports more work goes to the end of the queue, so that partitions take turns. While
// the bucket fails, the worker itself pauses too: otherwise each of many partitions would try it.
func (c *Copier) work(ctx context.Context, q *queue, do func(context.Context, *partition) (more bool, err error)) {
	pause := backoff.Backoff{First: firstPause, Longest: lastPause}
	for {
		next, ok := c.take(ctx, q)
		if !ok {
			return
		}
		more, err := do(ctx, next.part)
		if ctx.Err() != nil {
			return
		}
		if superseded(err) {
			more, err = false, nil
		}
		c.finish(q, next, more, err)
		if !ofWholeBucket(err) {
			pause.Reset()
			continue
		}
		c.o.Bucket.found.Store(false)
		_ = pause.Wait(ctx)
	}
}

func (c *Copier) finish(q *queue, done queued, more bool, err error) {
	now, t := c.o.Now(), done.task
	c.mu.Lock()
	failedBefore := t.err != nil
	if t.busy, t.err = false, err; err != nil {
		t.notBefore = now.Add(backoff.Jitter(backoff.Doubled(firstPause, lastPause, t.failures)))
		t.failures++
		c.counters.add(done.part.p.Topic(), TopicCopies{Errors: 1})
	} else {
		t.failures, t.notBefore = 0, now
	}
	if more {
		q.offer(done.part, t, now)
	}
	c.mu.Unlock()
	switch tp := done.part.p.TopicPartition(); {
	case err != nil && ofWholeBucket(err):
		c.o.Log.Warn().Err(err).Str("bucket", c.o.URL).Stringer("partition", tp).Msg("the bucket fails; records stay on disk until they are copied")
	case errors.Is(err, kerr.RequestTimedOut), errors.Is(err, kerr.NotController), errors.Is(err, context.DeadlineExceeded):
		c.o.Log.Warn().Err(err).Stringer("partition", tp).Msg("the controller did not store the tier key; trying again")
	case err != nil:
		c.o.Log.Error().Err(err).Str("bucket", c.o.URL).Stringer("partition", tp).Msg("cannot copy or expire the records of a partition in the bucket")
	case failedBefore:
		c.o.Log.Info().Stringer("partition", tp).Msg("the partition uses the bucket again")
	}
}

// errSuperseded says that the leadership, the key or the log has changed during a task. The next scan decides what is left to do.
var errSuperseded = errors.New("the partition has changed")

func superseded(err error) bool {
	for _, cause := range []error{
		errSuperseded, kerr.InvalidUpdateVersion, kerr.FencedLeaderEpoch, kerr.StaleBrokerEpoch, kerr.NotLeaderForPartition,
		kerr.UnknownTopicID, kerr.UnknownTopicOrPartition, kerr.OffsetOutOfRange,
	} {
		if errors.Is(err, cause) {
			return true
		}
	}
	return false
}

// lostObject says that the bucket works, but an object is not what was written.
func lostObject(err error) bool {
	objectIsShort := errors.Is(err, remote.ErrShort) && !errors.Is(err, remote.ErrUnavailable) // or only the response was
	return errors.Is(err, remote.ErrNotFound) || objectIsShort || errors.Is(err, object.ErrDamaged)
}

// ofWholeBucket says that other partitions would fail in the same way. The errors of logs and of the controller have Kafka's codes.
func ofWholeBucket(err error) bool {
	return err != nil && !lostObject(err) && !remote.OfOneObject(err) && !errors.As(err, new(*kerr.Error))
}

func (c *Copier) folder(p *replication.Partition, key *metadata.Tier) string {
	return object.Folder(c.o.Image().ClusterID, key.Folder, p.Index())
}

func changeOf(p *replication.Partition, led replication.Led, next metadata.Tier) metadata.TierChange {
	ch := metadata.TierChange{
		PartitionID: metadata.PartitionID{Topic: p.TopicID(), Partition: p.Index()}, LeaderEpoch: led.Epoch, Folder: next.Folder, Next: next,
	}
	if led.Key != nil {
		ch.Expect = led.Key.Revision
	}
	return ch
}

// alter asks for the key that next computes from the present state, in the leader epoch in which the task began. It computes the
// key again if another task has changed it in between. next reports false if the task's result no longer fits.
func (c *Copier) alter(ctx context.Context, p *replication.Partition, epoch int32, next func(replication.Led) (metadata.Tier, bool)) (err error) {
	const attempts = 3
	ctx, cancel := context.WithTimeout(ctx, alterTimeout)
	defer cancel()
	for range attempts {
		led, leads := p.Led()
		if !leads || led.Epoch != epoch {
			return errSuperseded
		}
		key, fits := next(led)
		if !fits {
			return errSuperseded
		}
		var results []metadata.TierResult
		if results, err = c.o.AlterTier(ctx, []metadata.TierChange{changeOf(p, led, key)}); err != nil {
			return err
		}
		if err = results[0].Err; !errors.Is(err, kerr.InvalidUpdateVersion) {
			return err
		}
	}
	return err
}
