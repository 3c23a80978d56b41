package runtime

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/backoff"
)

// loop is one shard with the goroutine that owns it.
//
// Invariants, all on that goroutine:
//   - end == the log end offset, next == the one once pending is appended; the
//     shard is the only writer of its partition, unless that is Shared.
//   - state == log[0:next) replayed.
//   - parked is ordered by offset, and every offset in it is <= next.
type loop[S Shard] struct {
	o         *Options[S]
	partition int32
	epoch     int32
	log       PartitionLog

	mu      sync.Mutex
	queue   []*call[S]
	stopped bool

	// wake holds one token: the queue, the high watermark or stopped changed.
	wake          chan struct{}
	highWatermark atomic.Int64
	loaded        atomic.Bool
	// failed tells that the last load failed. It is tried again.
	failed atomic.Bool
	// standbyStatus is nil unless the shard is a standby.
	standbyStatus atomic.Pointer[Sleeper]

	// What follows belongs to the goroutine.
	standby bool
	shard   S
	timers  *timers
	end     int64
	next    int64
	pending pending
	parked  []parkedReply
	// uncommitted knows the subjects of the records above the high watermark.
	uncommitted uncommitted
	// waiting are the callers that hold tickets, minus those answered.
	waiting map[Ticket]chan<- outcome
	tickets Ticket
}

// call is a handler that waits for its turn.
type call[S Shard] struct {
	handle Handler[S]
	reply  chan outcome
	// reads tells that a standby shard may run it.
	reads bool

	// mu is held while the handler runs.
	mu sync.Mutex
	// abandoned is set when the caller gave up: the handler must not run any more. What it
	// would read of the request may be another's by then.
	abandoned bool
}

func (c *call[S]) abandon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.abandoned = true
}

// run runs the handler if somebody waits for what it does.
func (c *call[S]) run(s S, now time.Time, t Ticket) (r Result, wanted bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.abandoned {
		return Result{}, false
	}
	return c.handle(s, now, t), true
}

type outcome struct {
	response any
	err      error
}

// pending collects the records of several requests for one append.
type pending struct {
	records  []Record
	producer *Producer
	bytes    int
}

// parkedReply waits for the high watermark to reach offset: an answer to a
// caller, or an effect, for which to is nil.
type parkedReply struct {
	offset int64
	to     chan<- outcome
	what   outcome
	effect any
	// wrote tells that the caller's own records are among those that the reply waits for.
	wrote bool
}

func newLoop[S Shard](o *Options[S], partition, epoch int32, log PartitionLog) *loop[S] {
	return &loop[S]{
		o: o, partition: partition, epoch: epoch, log: log,
		wake: make(chan struct{}, 1),
	}
}

// start queues a handler.
func (l *loop[S]) start(h Handler[S], reads bool) Started[S] {
	c := &call[S]{handle: h, reply: make(chan outcome, 1), reads: reads}
	l.mu.Lock()
	if l.stopped || l.failed.Load() {
		l.mu.Unlock()
		return Started[S]{outcome: outcome{err: l.errNotCoordinator()}}
	}
	if !l.loaded.Load() {
		l.mu.Unlock()
		return Started[S]{outcome: outcome{err: l.errLoading()}}
	}
	l.queue = append(l.queue, c)
	l.mu.Unlock()
	l.signal()
	return Started[S]{call: c}
}

func (l *loop[S]) errNotCoordinator() error {
	return fmt.Errorf("%s coordinator, partition %d: %w", l.o.Name, l.partition, kerr.NotCoordinator)
}

func (l *loop[S]) errLoading() error {
	return fmt.Errorf("%s coordinator, partition %d: %w", l.o.Name, l.partition, kerr.CoordinatorLoadInProgress)
}

// signal wakes the goroutine. It never blocks: it is called under the lock of
// a partition.
func (l *loop[S]) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

func (l *loop[S]) stop() {
	l.mu.Lock()
	l.stopped = true
	l.mu.Unlock()
	l.signal()
}

func (l *loop[S]) isStopped() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.stopped
}

// loadPause is how long a shard whose load failed waits until the next. The pause doubles with
// each failure, up to loadPauseMost.
const (
	loadPause     = 100 * time.Millisecond
	loadPauseMost = 30 * time.Second
)

// run owns the shard until stop. Each round loads the shard from the log and
// serves it until it stops or an append fails. A load that failed is tried again: what is
// wrong may pass, and nobody else serves the partition while this broker leads it.
func (l *loop[S]) run() {
	cancel := l.log.OnHighWatermark(func(hw int64) {
		l.raiseHighWatermark(hw)
		l.signal()
	})
	defer cancel()
	defer func() { l.failCallers(l.errNotCoordinator()) }()
	retry := backoff.Backoff{First: loadPause, Longest: loadPauseMost}
	for !l.isStopped() {
		if err := l.load(); err != nil {
			level := zerolog.ErrorLevel
			if errors.Is(err, kerr.OffsetOutOfRange) && !l.failed.Load() {
				level = zerolog.WarnLevel // a link may empty or cut the log during a load, and the next load then succeeds
			}
			l.noteLoad(err)
			l.failed.Store(true)
			pause := retry.Next()
			l.o.Log.WithLevel(level).Err(err).Str("coordinator", l.o.Name).Int32("partition", l.partition).Dur("next", pause).
				Msg("cannot load the coordinator's state; its partition has no coordinator until that succeeds")
			l.rest(pause)
			continue
		}
		retry.Reset()
		if err := l.sleep(); err != nil {
			l.o.Log.Info().Err(err).Str("coordinator", l.o.Name).Int32("partition", l.partition).
				Msg("cannot continue in the source's log: loading the coordinator's state again")
			l.failCallers(l.errLoading())
			continue
		}
		if l.isStopped() {
			return
		}
		loaded := l.shard.Loaded(l.o.Now())
		err := l.serve(loaded)
		if err == nil {
			return
		}
		l.o.Log.Warn().Err(err).Str("coordinator", l.o.Name).Int32("partition", l.partition).
			Msg("append failed: loading the coordinator's state again")
		l.appendFailed(err)
		if len(loaded.Records) > 0 { // the next load may append them again, and fail at once
			l.rest(loadPause)
		}
	}
}

// rest lets time pass, unless the shard stops.
func (l *loop[S]) rest(pause time.Duration) {
	end := time.NewTimer(pause)
	defer end.Stop()
	for !l.isStopped() {
		l.release()
		select {
		case <-l.wake:
		case <-end.C:
			return
		}
	}
}

func (l *loop[S]) raiseHighWatermark(hw int64) {
	for {
		old := l.highWatermark.Load()
		if hw <= old || l.highWatermark.CompareAndSwap(old, hw) {
			return
		}
	}
}

// turnAway refuses new callers until the shard is loaded again, and returns those who wait for
// their turn.
func (l *loop[S]) turnAway() (queue []*call[S]) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.loaded.Store(false)
	queue, l.queue = l.queue, nil
	return queue
}

// failCallers answers everybody who waits, and turns new callers away.
func (l *loop[S]) failCallers(err error) {
	failCalls(l.turnAway(), err)
	for _, p := range l.parked {
		if p.to != nil {
			p.to <- outcome{err: err}
		}
	}
	for _, w := range l.waiting {
		w <- outcome{err: err}
	}
	l.parked, l.waiting, l.pending = nil, nil, pending{}
}

// appendFailed answers those whose records the log did not take with the reason. Who only read
// or waited is to try again when the shard is loaded. What is in the log is still committed one
// day, so the answers that wait for that stay, unless another broker leads by now.
func (l *loop[S]) appendFailed(err error) {
	if errors.Is(err, kerr.NotLeaderForPartition) {
		// err says that nothing was written. That is not true of the records in the log, which the next leader may commit.
		for i, p := range l.parked {
			if p.to != nil && p.offset <= l.end {
				p.to <- outcome{err: l.errNotCoordinator()}
				l.parked[i].to = nil
			}
		}
		l.failCallers(err)
		return
	}
	var logged []parkedReply
	for _, p := range l.parked {
		switch {
		case p.to == nil: // an effect: Loaded asks for it again
		case p.offset <= l.end:
			logged = append(logged, p)
		case p.wrote:
			p.to <- outcome{err: err}
		default:
			p.to <- outcome{err: l.errLoading()}
		}
	}
	l.parked = nil
	l.failCallers(l.errLoading())
	l.parked = logged
}

// serve handles what comes in until the shard stops (nil) or an append fails.
func (l *loop[S]) serve(loaded Result) error {
	alarm := time.NewTimer(time.Hour)
	defer alarm.Stop()
	if err := l.apply(loaded, 0); err != nil {
		return err
	}
	for {
		// A timer that is due by now may be moved by a request that came before.
		asOf := l.o.Now()
		queue, stopped := l.take()
		if stopped {
			failCalls(queue, l.errNotCoordinator())
			return nil
		}
		if err := l.follow(); err != nil {
			failCalls(queue, l.errLoading())
			return err
		}
		if err := l.handle(queue); err != nil {
			return err
		}
		if err := l.fireTimers(asOf); err != nil {
			return err
		}
		if err := l.flush(); err != nil {
			return err
		}
		l.release()
		l.await(alarm)
	}
}

func (l *loop[S]) take() (queue []*call[S], stopped bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue = l.queue
	l.queue = nil
	return queue, l.stopped
}

func failCalls[S Shard](queue []*call[S], err error) {
	for _, c := range queue {
		c.reply <- outcome{err: err}
	}
}

// await sleeps until there is something to do.
func (l *loop[S]) await(alarm *time.Timer) {
	var alarmC <-chan time.Time
	if at, ok := l.timers.next(); ok {
		alarm.Reset(max(0, at.Sub(l.o.Now())))
		alarmC = alarm.C
	}
	select {
	case <-l.wake:
	case <-alarmC:
	}
}

// linger bounds how long what was handled waits for the rest of the queue.
const linger = 10 * time.Millisecond

func (l *loop[S]) handle(queue []*call[S]) error {
	since := l.o.Now()
	for i, c := range queue {
		now := l.o.Now()
		if now.Sub(since) > linger {
			if err := l.flush(); err != nil {
				failCalls(queue[i:], l.errLoading())
				return err
			}
			l.release()
			since = now
		}
		l.tickets++
		t := l.tickets
		l.waiting[t] = c.reply
		r, wanted := c.run(l.shard, now, t)
		if !wanted {
			delete(l.waiting, t)
			continue
		}
		if err := l.apply(r, t); err != nil {
			l.rejectNow(t, err)
			failCalls(queue[i+1:], l.errLoading())
			return err
		}
	}
	return nil
}

// fireTimers handles the timers that were due at a time.
func (l *loop[S]) fireTimers(asOf time.Time) error {
	for {
		key, due := l.timers.pop(asOf)
		if !due {
			return nil
		}
		if err := l.apply(l.shard.Timeout(l.o.Now(), key), 0); err != nil {
			return err
		}
	}
}

// apply does what a handler asked for. An error means that the state is ahead
// of the log and has to be loaded again.
func (l *loop[S]) apply(r Result, from Ticket) error {
	for _, t := range r.Timers {
		l.timers.set(t.Key, t.At)
	}
	if err := r.Refused; err != nil {
		l.rejectNow(from, err)
		return nil
	}
	size, largest := recordsSize(r.Records)
	most := l.log.MaxBatchBytes()
	if largest > most || size > most && !r.Divisible {
		err := fmt.Errorf("%d bytes of records in one request, %d in one record: %w", size, largest, kerr.MessageTooLarge)
		if r.SkipReplay {
			return err
		}
		// Nothing was replayed: the caller alone is refused, the state stands.
		l.reject(r, from, err)
		return nil
	}
	if r.Refusable && (r.Marker != nil || len(r.Records) > 0) {
		if err := l.log.Writable(); err != nil {
			l.rejectNow(from, err)
			return nil
		}
	}
	if r.Check != nil {
		if r.Marker != nil || !sameProducer(l.pending.producer, r.Producer) {
			if err := l.flush(); err != nil {
				return err
			}
		}
		if err := r.Check(); err != nil {
			l.reject(r, from, err)
			return nil
		}
	}
	if err := l.writeParts(r, size, most); err != nil {
		return err
	}
	l.reply(&r)
	for _, e := range r.Effects {
		l.parked = append(l.parked, parkedReply{offset: l.next, effect: e})
	}
	return nil
}

func (l *loop[S]) reject(r Result, from Ticket, err error) {
	l.park(Reply{Ticket: from, Err: err}, false)
	for _, reply := range r.Replies {
		if reply.Ticket != from {
			l.park(Reply{Ticket: reply.Ticket, Err: err}, false)
		}
	}
}

// rejectNow rejects one caller at once, because the records that were written earlier may take long to be committed.
func (l *loop[S]) rejectNow(from Ticket, err error) {
	if to, ok := l.waiting[from]; ok {
		delete(l.waiting, from)
		to <- outcome{err: err}
	}
}

// writeParts writes a result whose records may be more than one append takes:
// then so many at a time as it does.
func (l *loop[S]) writeParts(r Result, size, most int) error {
	records := r.Records
	for size > most {
		n, part := 0, 0
		for n < len(records) && (n == 0 || part+records[n].Size() <= most) {
			part += records[n].Size()
			n++
		}
		r.Records = records[:n]
		if err := l.write(r, part, most); err != nil {
			return err
		}
		records, size = records[n:], size-part
	}
	r.Records = records
	return l.write(r, size, most)
}

// write replays a result's records and puts them into the pending batch,
// appending that first where they cannot share it.
func (l *loop[S]) write(r Result, size, most int) error {
	if r.Marker != nil {
		return l.writeMarker(*r.Marker)
	}
	if len(r.Records) == 0 {
		return nil
	}
	if l.pending.bytes+size > most || !sameProducer(l.pending.producer, r.Producer) {
		if err := l.flush(); err != nil {
			return err
		}
	}
	for _, rec := range r.Records {
		l.noteRecord(l.next, rec)
		if !r.SkipReplay {
			if err := l.shard.Replay(l.next, r.Producer, rec); err != nil {
				return fmt.Errorf("replay of a record at offset %d: %w", l.next, err)
			}
		}
		l.next++
	}
	l.pending.records = append(l.pending.records, r.Records...)
	l.pending.producer = r.Producer
	l.pending.bytes += size
	return nil
}

func (l *loop[S]) writeMarker(m Marker) error {
	if err := l.flush(); err != nil {
		return err
	}
	if err := l.append(Batch{Marker: &m}, 1); err != nil {
		return err
	}
	l.noteMarker(l.next, m)
	if err := l.shard.ReplayMarker(l.next, m); err != nil {
		return fmt.Errorf("replay of a marker at offset %d: %w", l.next, err)
	}
	l.next++
	l.end = l.next
	return nil
}

// flush appends what is pending.
func (l *loop[S]) flush() error {
	n := len(l.pending.records)
	if n == 0 {
		return nil
	}
	p := l.pending
	l.pending = pending{}
	l.next -= int64(n)
	if err := l.append(Batch{Records: p.records, Producer: p.producer}, n); err != nil {
		return err
	}
	l.next += int64(n)
	l.end = l.next
	return nil
}

func (l *loop[S]) append(b Batch, n int) error {
	b.LeaderEpoch = l.epoch
	b.Timestamp = l.o.Now()
	first, err := l.log.Append(b)
	if err != nil {
		return fmt.Errorf("append of %d records: %w", n, err)
	}
	if first != l.next {
		return fmt.Errorf("append of %d records went to offset %d instead of %d: another writer", n, first, l.next)
	}
	return nil
}

// reply sends the replies of a result that is written, or parks them.
func (l *loop[S]) reply(r *Result) {
	wrote := r.Marker != nil || len(r.Records) > 0
	atOnce := !wrote && l.needNotWait(r)
	for _, reply := range r.Replies {
		if to, ok := l.waiting[reply.Ticket]; ok && atOnce {
			delete(l.waiting, reply.Ticket)
			to <- outcome{reply.Response, reply.Err}
		} else {
			l.park(reply, wrote)
		}
	}
}

// park holds a reply back until what was written so far is committed.
func (l *loop[S]) park(r Reply, wrote bool) {
	to, ok := l.waiting[r.Ticket]
	if !ok {
		return // answered already, or nobody asked (a timer's result)
	}
	delete(l.waiting, r.Ticket)
	l.parked = append(l.parked, parkedReply{offset: l.next, to: to, what: outcome{r.Response, r.Err}, wrote: wrote})
}

// release lets the replies and effects go whose records are committed.
func (l *loop[S]) release() {
	hw := l.highWatermark.Load()
	if l.isStopped() {
		return // the watermark may be that of another leader, who need not have our records
	}
	l.uncommitted.pass(hw)
	n := 0
	for n < len(l.parked) && l.parked[n].offset <= hw {
		if p := &l.parked[n]; p.to != nil {
			p.to <- p.what
		} else {
			l.o.OnEffect(l.partition, l.epoch, p.effect)
		}
		n++
	}
	clear(l.parked[:n])
	l.parked = l.parked[n:]
	if len(l.parked) == 0 {
		l.parked = nil
	}
}

func recordsSize(records []Record) (all, largest int) {
	for _, r := range records {
		n := r.Size()
		all, largest = all+n, max(largest, n)
	}
	return all, largest
}

func sameProducer(a, b *Producer) bool {
	if a == nil || b == nil {
		return a == b
	}
	return *a == *b
}
