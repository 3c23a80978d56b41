package storage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/internal/pace"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// CleanerConfig holds the log.cleaner.* keys of a broker. A zero value means Kafka's default.
type CleanerConfig struct {
	Disabled          bool          // log.cleaner.enable=false
	Threads           int           // log.cleaner.threads; -1: none
	DedupeBufferBytes int64         // log.cleaner.dedupe.buffer.size, of all threads together
	LoadFactor        float64       // log.cleaner.io.buffer.load.factor
	IOBufferBytes     int64         // log.cleaner.io.buffer.size, of all threads together
	MaxBytesPerSecond float64       // log.cleaner.io.max.bytes.per.second, of all threads together, read and written
	Backoff           time.Duration // log.cleaner.backoff.ms
}

func (c CleanerConfig) withDefaults() CleanerConfig {
	switch {
	case c.Threads == 0:
		c.Threads = 1
	case c.Threads < 0:
		c.Threads = 0
	}
	c.DedupeBufferBytes = cmpOr(c.DedupeBufferBytes, 128<<20)
	c.IOBufferBytes = cmpOr(c.IOBufferBytes, 512<<10)
	c.Backoff = cmpOr(c.Backoff, 15*time.Second)
	if c.LoadFactor <= 0 {
		c.LoadFactor = 0.9
	}
	if c.MaxBytesPerSecond <= 0 {
		c.MaxBytesPerSecond = math.MaxFloat64
	}
	return c
}

// CleanerStats describes the cleaner's work since the Manager was opened.
type CleanerStats struct {
	MaxDirtyPercent int       // dirty share of the dirtiest log, when one was last looked for
	LastRun         time.Time // when that was; zero: never
	Cleanings       int64     // logs cleaned
	BytesRead       int64
	BytesWritten    int64
	RecordsRead     int64
	RecordsRetained int64
	// UnreadableBatches were left as they are, because their records cannot be read; each clean counts them again.
	UnreadableBatches int64
	// MaxBufferUtilization is how full the map of keys became, in percent, in the last clean.
	MaxBufferUtilization int
	// LastCleanTime is how long the last clean took.
	LastCleanTime time.Duration
	// Uncleanable logs by directory: those whose last clean failed.
	Uncleanable map[string]UncleanableLogs
}

// UncleanableLogs counts the logs of a directory whose last clean failed.
type UncleanableLogs struct {
	Logs  int
	Bytes int64
}

// cleaner cleans the compacted logs of a Manager. It has log.cleaner.threads goroutines between start and stop, each of
// which cleans the logs that are due, the dirtiest first, and waits for log.cleaner.backoff.ms when there is none.
// Manager.Clean does the same on the caller's goroutine.
type cleaner struct {
	m     *Manager
	pacer *pace.Pacer
	// segmentLimit is the highest position that an offset index can store. Tests lower it.
	segmentLimit int64
	// wake ends the backoff of a thread.
	wake chan struct{}

	mu          sync.Mutex
	cfg         CleanerConfig
	running     bool
	cancel      context.CancelFunc // ends the threads
	threads     sync.WaitGroup
	busy        map[TopicPartition]bool
	uncleanable map[*Log]uncleanable
	stats       CleanerStats

	resizing sync.Mutex // keeps two changes of the threads apart; before mu
}

// uncleanable is a log whose clean failed.
type uncleanable struct {
	retry time.Time // zero: not while the process lives
	bytes int64
	// removable is that of the job. The log is tried again before retry when more can go, because that may be what makes room.
	removable int64
	// freeBytes is copied from the job, too. The log is tried again before retry if the cleaner has a quarter more space.
	freeBytes int64
}

// retryNoSpace is when a log is tried again whose clean found no space on the volume. Offset commits may be waiting for the clean
// of an internal topic.
const (
	retryNoSpace         = 10 * time.Minute
	retryInternalNoSpace = 10 * time.Second
)

func newCleaner(m *Manager, cfg CleanerConfig) *cleaner {
	c := &cleaner{m: m, cfg: cfg.withDefaults(), busy: map[TopicPartition]bool{}, uncleanable: map[*Log]uncleanable{}}
	c.pacer, c.segmentLimit, c.wake = newDiskPacer(), math.MaxInt32, make(chan struct{}, 1)
	c.pacer.SetRate(c.cfg.MaxBytesPerSecond)
	return c
}

// SetCleaner changes the cleaner's configuration. Cleans under way are broken off, without harm, and begun again. It does
// not wait for that.
func (m *Manager) SetCleaner(cfg CleanerConfig) {
	c := m.cleaner
	c.resizing.Lock()
	defer c.resizing.Unlock()
	c.mu.Lock()
	old, running := c.cfg, c.running
	c.cfg = cfg.withDefaults()
	same := c.cfg == old
	c.mu.Unlock()
	if same {
		return
	}
	c.pacer.SetRate(cfg.withDefaults().MaxBytesPerSecond)
	if running {
		c.cancelThreads()
		c.launch()
	}
}

// CleanerStats returns what the cleaner did so far.
func (m *Manager) CleanerStats() CleanerStats {
	c := m.cleaner
	c.mu.Lock()
	defer c.mu.Unlock()
	s := c.stats
	s.Uncleanable = map[string]UncleanableLogs{}
	for _, d := range m.dirs {
		s.Uncleanable[d.path] = UncleanableLogs{}
	}
	for l, u := range c.uncleanable {
		if l.removed.Load() {
			delete(c.uncleanable, l)
			continue
		}
		n := s.Uncleanable[l.dir.path]
		s.Uncleanable[l.dir.path] = UncleanableLogs{n.Logs + 1, n.Bytes + u.bytes}
	}
	return s
}

// Clean cleans logs, the dirtiest first, until none is due at now, and returns how many. The cleaner's threads do the same.
func (m *Manager) Clean(now time.Time) int {
	return m.cleaner.round(context.Background(), func() time.Time { return now })
}

// start launches the threads. Clean works without.
func (c *cleaner) start() {
	c.resizing.Lock()
	defer c.resizing.Unlock()
	c.mu.Lock()
	running := c.running
	c.running = true
	c.mu.Unlock()
	if !running {
		c.launch()
	}
}

func (c *cleaner) stop() {
	c.resizing.Lock()
	defer c.resizing.Unlock()
	c.mu.Lock()
	running := c.running
	c.running = false
	c.mu.Unlock()
	if running {
		c.cancelThreads()
		c.threads.Wait()
	}
}

func (c *cleaner) launch() {
	ctx, cancel := context.WithCancel(context.Background())
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cancel = cancel
	if c.cfg.Disabled {
		return
	}
	backoff := c.cfg.Backoff
	for range c.cfg.Threads {
		c.threads.Go(func() { c.loop(ctx, backoff) })
	}
}

func (c *cleaner) cancelThreads() {
	c.mu.Lock()
	cancel := c.cancel
	c.mu.Unlock()
	cancel()
}

func (c *cleaner) loop(ctx context.Context, backoff time.Duration) {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-timer.C:
		case <-c.wake:
		}
		c.round(ctx, c.m.opts.Now)
		timer.Reset(backoff)
	}
}

// passTime is how long a thread works from one list of due logs. Making the list and writing the cleaner's checkpoint both take
// time in proportion to the number of logs, so neither is done for each clean.
const passTime = time.Second

// round cleans until no log is due, and returns how many it cleaned. A log whose clean fails gets no second one.
func (c *cleaner) round(ctx context.Context, clock func() time.Time) (cleaned int) {
	failed := map[*Log]bool{}
	for ctx.Err() == nil {
		due := c.dueLogs(clock(), failed)
		if len(due) == 0 {
			break
		}
		cleaned += c.pass(ctx, clock, due, failed)
	}
	return cleaned
}

// pass cleans logs from the list until passTime is over, adds those that fail to failed, and writes the cleaner's checkpoint.
// A crash before that write is like a crash at the end of a clean: the logs are cleaned again.
func (c *cleaner) pass(ctx context.Context, clock func() time.Time, due []cleanJob, failed map[*Log]bool) (cleaned int) {
	changed := map[*logDir]bool{}
	now := clock()
	end := now.Add(passTime)
	for ; len(due) > 0 && now.Before(end) && ctx.Err() == nil; due, now = due[1:], clock() {
		l, at := due[0].log, now
		var job cleanJob
		var taken, succeeded bool
		ended := c.onDisk(l.dir, func(call *diskwatch.Call) {
			if job, taken = c.take(l, at); taken {
				succeeded = c.clean(ctx, job, at, call)
			}
		})
		switch {
		case ended && (!taken || succeeded && job.prepares):
		case ended && succeeded:
			cleaned++
			changed[l.dir] = true
		default:
			failed[l] = true
		}
	}
	for _, d := range c.m.dirs {
		if changed[d] {
			// An error has taken the directory offline, or the next pass tries again.
			c.onDisk(d, func(*diskwatch.Call) { _ = c.m.checkpoint(d, cleanerFile) })
		}
	}
	return cleaned
}

// onDisk runs work that may wait for a disk; see diskwatch.Watch.Try. The threads serve all log directories, so none may stay with one that hangs.
func (c *cleaner) onDisk(d *logDir, work func(*diskwatch.Call)) (ended bool) {
	return d.watch.TryIn(&c.threads, diskwatch.Cleaning, work)
}

// clean does a job that take gave.
func (c *cleaner) clean(ctx context.Context, job cleanJob, now time.Time, call *diskwatch.Call) bool {
	l := job.log
	cfg := l.Config()
	throttle := func(ctx context.Context, n int) (err error) {
		call.Pause(func() { err = c.throttle(ctx, n) })
		return err
	}
	progress := func() {
		call.Step()
		l.dir.watch.Progress.Add(1)
	}
	c.mu.Lock()
	threads := int64(max(c.cfg.Threads, 1))
	env := compactEnv{
		ctx: ctx, dedupeSize: c.cfg.DedupeBufferBytes / threads, loadFactor: c.cfg.LoadFactor,
		ioBuffer: max(c.cfg.IOBufferBytes/threads/2, 1024), throttle: throttle, progress: progress, segmentLimit: c.segmentLimit,
	}
	c.mu.Unlock()
	work := compaction{l: l, job: job, now: now, cfg: &cfg, env: env}
	began := time.Now()
	var err error
	if job.prepares {
		err = work.prepare()
	} else if err = c.savePrevious(l); err == nil {
		err = work.run()
	}
	if err != nil && errors.Is(work.current(), errSuperseded) {
		err = errSuperseded // a truncation may have caused the error, and otherwise the next clean meets it too
	}
	if err == nil && !job.prepares {
		job.done(work.result.end)
	}
	c.release(l, &work, err, now, time.Since(began))
	return err == nil
}

// savePrevious makes sure that the checkpoint has the log's previous clean, whose pass may still be running. This clean may
// remove the markers of transactions whose records that clean removed, and a start needs the checkpoint to notice that
// (closeCompactedTxns). The log start must be durable too: the records below it are not in the map of keys, so this clean may keep
// a deleted value there and remove its tombstone.
func (c *cleaner) savePrevious(l *Log) error {
	if start := l.start.Load(); start > (*l.segs.Load())[0].base && !l.dir.hasCheckpointed(logStartFile, l.tp, start) {
		if err := c.m.checkpoint(l.dir, logStartFile); err != nil {
			return err
		}
	}
	if l.dir.hasCheckpointed(cleanerFile, l.tp, l.cleaned.Load()) {
		return nil
	}
	return c.m.checkpoint(l.dir, cleanerFile)
}

// dueLogs lists the logs that are due and not in skip, the dirtiest first.
func (c *cleaner) dueLogs(now time.Time, skip map[*Log]bool) (due []cleanJob) {
	byDir := map[*logDir][]*Log{}
	for _, l := range c.m.all() {
		if !skip[l] && l.cfg.Load().Compact {
			byDir[l.dir] = append(byDir[l.dir], l)
		}
	}
	dirtiest := 0.0
	for _, d := range c.m.dirs {
		var jobs []cleanJob
		if len(byDir[d]) == 0 || !c.onDisk(d, func(call *diskwatch.Call) { jobs = c.examineAll(byDir[d], now, call) }) {
			continue
		}
		for _, job := range jobs {
			if dirtiest = max(dirtiest, job.ratio()); job.due() {
				due = append(due, job)
			}
		}
	}
	slices.SortStableFunc(due, func(a, b cleanJob) int { return cmp.Compare(b.ratio(), a.ratio()) })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.LastRun, c.stats.MaxDirtyPercent = now, int(100*dirtiest)
	return due
}

func (c *cleaner) examineAll(logs []*Log, now time.Time, call *diskwatch.Call) (jobs []cleanJob) {
	for _, l := range logs {
		if job, ok := c.examine(l, now); ok {
			c.unreserve(l)
			jobs = append(jobs, job)
		}
		call.Step()
	}
	return jobs
}

// take reserves a log if it is still due. The log may have changed since it was listed, or another thread may have taken it.
func (c *cleaner) take(l *Log, now time.Time) (job cleanJob, ok bool) {
	if job, ok = c.examine(l, now); ok && !job.due() {
		c.unreserve(l)
		return job, false
	}
	return job, ok
}

// examine reserves a log and works out what there is to clean in it, unless the log may not be cleaned now. It may use the disk, and
// so does not hold mu.
func (c *cleaner) examine(l *Log, now time.Time) (job cleanJob, reserved bool) {
	if !c.reserve(l, now) {
		return cleanJob{}, false
	}
	err := l.releaseRemovals(now)
	if err == nil {
		job, err = l.cleanable(now)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.uncleanable[l]
	job.freeBytes = l.cleanerFreeBytes()
	switch waits := now.Before(u.retry); {
	case err == nil && (!waits || job.removable > u.removable || job.freeBytes/5 > u.freeBytes/4):
		return job, true
	case err != nil:
		c.fail(&cleanJob{log: l, freeBytes: job.freeBytes}, err, now)
	}
	delete(c.busy, l.tp)
	return cleanJob{}, false
}

func (c *cleaner) reserve(l *Log, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !l.cfg.Load().Compact || c.busy[l.tp] || l.dir.err() != nil || l.removed.Load() || l.moving.Load() {
		return false
	}
	if u, bad := c.uncleanable[l]; bad && u.retry.IsZero() {
		return false
	}
	c.busy[l.tp] = true
	return true
}

func (c *cleaner) unreserve(l *Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, l.tp)
}

// release takes in the result of a clean.
func (c *cleaner) release(l *Log, work *compaction, err error, now time.Time, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, l.tp)
	r, s := &work.result, &c.stats
	s.BytesRead += r.bytesRead
	s.BytesWritten += r.bytesKept
	if err != nil {
		c.fail(&work.job, err, now)
		return
	}
	if delete(c.uncleanable, l); work.job.prepares {
		return
	}
	s.Cleanings++
	s.RecordsRead += r.recordsRead
	s.RecordsRetained += r.kept
	s.UnreadableBatches += r.unreadable
	s.MaxBufferUtilization, s.LastCleanTime = int(100*r.mapUtilization), took
	e := c.m.opts.Log.Debug() //nolint:zerologlint // sent below, at one level or the other
	if r.unreadable > 0 {
		e = c.m.opts.Log.Warn().Int64("unreadable_batches", r.unreadable) //nolint:zerologlint // sent below
	}
	e.Str("log", l.tp.String()).Int64("from", work.job.from).Int64("up_to", r.end).Int64("bytes_read", r.bytesRead).
		Int64("bytes_kept", r.bytesKept).Int64("records_read", r.recordsRead).Int64("records_kept", r.kept).
		Int("segments_before", r.segmentsIn).Int("segments_after", r.segmentsUp).Dur("took", took).Msg("cleaned a log")
}

// fail judges an error of a clean. A failing disk takes the directory offline like everywhere; what is wrong with the log
// itself makes it uncleanable, and the others are cleaned. Under mu.
func (c *cleaner) fail(job *cleanJob, err error, now time.Time) {
	var corrupt *CorruptError
	var storage *storageError
	l, u := job.log, uncleanable{bytes: job.dirtyBytes, removable: job.removable, freeBytes: job.freeBytes}
	switch {
	case l.removed.Load(), errors.Is(err, errSuperseded), errors.Is(err, errGone), errors.Is(err, context.Canceled):
		return // no harm done
	case errors.As(err, &storage):
		return // told when it went offline
	case vfs.NoSpace(err), errors.Is(err, errDiskTooFull), vfs.TooManyOpen(err), errors.Is(err, errNoMemory):
		if u.retry = now.Add(retryNoSpace); l.cfg.Load().Internal {
			u.retry = now.Add(retryInternalNoSpace)
		}
	case errors.As(err, &corrupt), errors.Is(err, errMapTooSmall):
	default:
		_ = l.dir.fail(fmt.Errorf("clean %s: %w", l.tp, err))
		return
	}
	c.uncleanable[l] = u
	c.m.opts.Log.Error().Err(err).Str("log", l.tp.String()).Msg("cannot clean a log; it stays as it is")
}

// throttle counts n bytes and returns when they may be read or written, or when ctx ends.
func (c *cleaner) throttle(ctx context.Context, n int) error {
	return backoff.Sleep(ctx, c.pacer.Charge(int64(n)))
}

// newDiskPacer bounds the average over a second of the bytes that background work reads or writes.
func newDiskPacer() *pace.Pacer {
	return pace.New(pace.Options{Allowance: time.Second, ForgetIdle: true})
}
