package cleaner

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/diskwatch"
)

// passTime is how long a thread works from one list of due logs. Making the list and writing the cleaner's checkpoint both take
// time in proportion to the number of logs, so neither is done for each clean.
const passTime = time.Second

// Round cleans until no log is due, and returns how many it cleaned. A log whose clean fails gets no second one.
func (c *Cleaner) Round(ctx context.Context, clock func() time.Time) (cleaned int) {
	failed := map[Log]bool{}
	for ctx.Err() == nil {
		due := c.dueLogs(clock(), failed)
		if len(due) == 0 {
			break
		}
		cleaned += c.pass(ctx, clock, due, failed)
	}
	return cleaned
}

// dueLog is a log in the list of a pass.
type dueLog struct {
	log   Log
	dir   Dir
	ratio float64
}

// pass cleans logs from the list until passTime is over, adds those that fail to failed, and writes the cleaner's checkpoint.
// A crash before that write is like a crash at the end of a clean: the logs are cleaned again.
func (c *Cleaner) pass(ctx context.Context, clock func() time.Time, due []dueLog, failed map[Log]bool) (cleaned int) {
	changed := map[Dir]bool{}
	now := clock()
	end := now.Add(passTime)
	for ; len(due) > 0 && now.Before(end) && ctx.Err() == nil; due, now = due[1:], clock() {
		next, at := due[0], now
		var job Job
		var taken, succeeded bool
		ended := c.onDisk(next.dir, func(call *diskwatch.Call) {
			if job, taken = c.take(next.log, at); taken {
				began := time.Now()
				result, err := job.Run(c.envOf(ctx, next.dir, call))
				c.release(next.log, job, result, err, at, time.Since(began))
				succeeded = err == nil
			}
		})
		switch {
		case ended && (!taken || succeeded && job.Prepares):
		case ended && succeeded:
			cleaned++
			changed[next.dir] = true
		default:
			failed[next.log] = true
		}
	}
	for _, d := range c.dirs {
		if changed[d] {
			c.onDisk(d, func(*diskwatch.Call) { d.Checkpoint() })
		}
	}
	return cleaned
}

// onDisk runs work that may wait for a disk; see diskwatch.Watch.Try. The threads serve all log directories, so none may stay with one that hangs.
func (c *Cleaner) onDisk(d Dir, work func(*diskwatch.Call)) (ended bool) {
	return d.Watch().TryIn(&c.threads, diskwatch.Cleaning, work)
}

// envOf gives a clean its share of the buffers and of the rate.
func (c *Cleaner) envOf(ctx context.Context, d Dir, call *diskwatch.Call) Env {
	throttle := func(ctx context.Context, n int) (err error) {
		call.Pause(func() { err = c.throttle(ctx, n) })
		return err
	}
	progress := func() {
		call.Step()
		d.Watch().Progress.Add(1)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	threads := int64(max(c.cfg.Threads, 1))
	return Env{
		Ctx: ctx, DedupeSize: c.cfg.DedupeBufferBytes / threads, LoadFactor: c.cfg.LoadFactor,
		IOBuffer: max(c.cfg.IOBufferBytes/threads/2, 1024), Throttle: throttle, Progress: progress,
	}
}

// dueLogs lists the logs that are due and not in skip, the dirtiest first.
func (c *Cleaner) dueLogs(now time.Time, skip map[Log]bool) (due []dueLog) {
	dirtiest := 0.0
	for _, d := range c.dirs {
		logs := slices.DeleteFunc(d.CompactedLogs(), func(l Log) bool { return skip[l] })
		var dueHere []dueLog
		var dirtiestHere float64
		if len(logs) > 0 && c.onDisk(d, func(call *diskwatch.Call) { dueHere, dirtiestHere = c.examineAll(d, logs, now, call) }) {
			due, dirtiest = append(due, dueHere...), max(dirtiest, dirtiestHere)
		}
	}
	slices.SortStableFunc(due, func(a, b dueLog) int { return cmp.Compare(b.ratio, a.ratio) })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.stats.LastRun, c.stats.MaxDirtyPercent = now, int(100*dirtiest)
	return due
}

func (c *Cleaner) examineAll(d Dir, logs []Log, now time.Time, call *diskwatch.Call) (due []dueLog, dirtiest float64) {
	for _, l := range logs {
		if job, ok := c.examine(l, now); ok {
			c.unreserve(l)
			if dirtiest = max(dirtiest, job.Ratio); job.Due {
				due = append(due, dueLog{l, d, job.Ratio})
			}
		}
		call.Step()
	}
	return due, dirtiest
}

// take reserves a log if it is still due. The log may have changed since it was listed, or another thread may have taken it.
func (c *Cleaner) take(l Log, now time.Time) (job Job, ok bool) {
	if job, ok = c.examine(l, now); ok && !job.Due {
		c.unreserve(l)
		return job, false
	}
	return job, ok
}

// examine reserves a log and works out what there is to clean in it, unless the log may not be cleaned now. It may use the disk, and
// so does not hold mu.
func (c *Cleaner) examine(l Log, now time.Time) (job Job, reserved bool) {
	if !c.reserve(l) {
		return Job{}, false
	}
	job, err := l.Plan(now)
	c.mu.Lock()
	defer c.mu.Unlock()
	u := c.uncleanable[l]
	switch waits := now.Before(u.retry); {
	case err == nil && (!waits || job.Removable > u.removable || job.FreeBytes/5 > u.freeBytes/4):
		return job, true
	case err != nil:
		c.fail(l, job, err, now)
	}
	delete(c.busy, l.TopicPartition())
	return Job{}, false
}

func (c *Cleaner) reserve(l Log) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.busy[l.TopicPartition()] || !l.MayBeCleaned() {
		return false
	}
	if u, bad := c.uncleanable[l]; bad && u.retry.IsZero() {
		return false
	}
	c.busy[l.TopicPartition()] = true
	return true
}

func (c *Cleaner) unreserve(l Log) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, l.TopicPartition())
}

// release takes in the result of a clean.
func (c *Cleaner) release(l Log, job Job, r Result, err error, now time.Time, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.busy, l.TopicPartition())
	s := &c.stats
	s.BytesRead += r.BytesRead
	s.BytesWritten += r.BytesKept
	if err != nil {
		c.fail(l, job, err, now)
		return
	}
	if delete(c.uncleanable, l); job.Prepares {
		return
	}
	s.Cleanings++
	s.RecordsRead += r.RecordsRead
	s.RecordsRetained += r.Kept
	s.UnreadableBatches += r.Unreadable
	s.MaxBufferUtilization, s.LastCleanTime = int(100*r.MapUtilization), took
	e := c.log.Debug() //nolint:zerologlint // sent below, at one level or the other
	if r.Unreadable > 0 {
		e = c.log.Warn().Int64("unreadable_batches", r.Unreadable) //nolint:zerologlint // sent below
	}
	e.Str("log", l.TopicPartition().String()).Int64("from", r.From).Int64("up_to", r.End).Int64("bytes_read", r.BytesRead).
		Int64("bytes_kept", r.BytesKept).Int64("records_read", r.RecordsRead).Int64("records_kept", r.Kept).
		Int("segments_before", r.SegmentsIn).Int("segments_after", r.SegmentsUp).Dur("took", took).Msg("cleaned a log")
}

// fail notes a log that an error makes uncleanable, so that the other logs are cleaned. Under mu.
func (c *Cleaner) fail(l Log, job Job, err error, now time.Time) {
	isUncleanable, retryAfter := l.Judge(err)
	if !isUncleanable {
		return
	}
	u := uncleanable{bytes: job.DirtyBytes, removable: job.Removable, freeBytes: job.FreeBytes}
	if retryAfter > 0 {
		u.retry = now.Add(retryAfter)
	}
	c.uncleanable[l] = u
	c.log.Error().Err(err).Stringer("log", l.TopicPartition()).Msg("cannot clean a log; it stays as it is")
}

// throttle counts n bytes and returns when they may be read or written, or when ctx ends.
func (c *Cleaner) throttle(ctx context.Context, n int) error {
	return backoff.Sleep(ctx, c.pacer.Charge(int64(n)))
}
