package tier

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
)

const (
	scanEvery = time.Second
	// seriesAge is when a compacted partition is copied again, so that superseded records leave the bucket.
	seriesAge = 7 * 24 * time.Hour
	// changesPerRequest bounds a request to the controller.
	changesPerRequest = 1000
)

// directory is the copier's part for one log directory.
type directory struct {
	path                                 string
	wake                                 chan struct{}
	uploads, expiries, trims, recoveries *queue
	// putting has a value for each upload. Throttled or slow uploads take long, and must leave half of the store's slots to the
	// restore points. Each directory has its own share of the other half, because the uploads from a disk that hangs never end.
	putting chan struct{}
	// problem is the reason why a tiered partition of the directory cannot be copied, or nil.
	problem atomic.Pointer[error]

	// Only the scanning goroutine uses these fields. listings counts how often watched was listed anew, and outdated says that the
	// next scan has to do that.
	watched  []watched
	listings int64
	outdated bool
}

// watched is a partition of the directory, as of the last look at it. log is nil before the first look.
type watched struct {
	p                    *replication.Partition
	log                  *storage.Log
	start, highWatermark int64
	// quiet says that the look found neither new records nor work.
	quiet bool
}

var errReadOnly = errors.New("this cluster is a drill, or another cluster writes to the bucket, or gregor tier pause has stopped the writes")

// scanLoop looks at all partitions of a directory after each change of the broker's replicas, and when retention is checked. In
// between it looks only at the partitions that have new records or unfinished work, so that idle partitions cost almost nothing.
func (c *Copier) scanLoop(ctx context.Context, d *directory, partitions *replication.Manager) {
	ticker := time.NewTicker(min(scanEvery, c.interval))
	defer ticker.Stop()
	var seen int64
	var checked time.Time
	var lackedID bool
	for {
		now, latest := c.o.Now(), partitions.Changes()
		periodic := now.Sub(checked).Abs() >= min(c.interval, c.longestWait())
		if periodic {
			checked = now
		}
		lacksID := c.o.Bucket.lacksID.Load()
		listed := periodic || d.outdated || latest != seen || lacksID != lackedID
		if seen, lackedID = latest, lacksID; listed {
			d.list(partitions)
		}
		changes := c.scan(d, periodic)
		if listed {
			c.forgetUnwatched(d)
		}
		c.changeKeys(ctx, changes)
		select {
		case <-ticker.C:
		case <-d.wake:
			d.outdated = true
		case <-ctx.Done():
			return
		}
	}
}

// list has the next scan look at all replicas in the directory.
func (d *directory) list(partitions *replication.Manager) {
	var work background.Work
	clear(d.watched)
	d.watched, d.listings, d.outdated = d.watched[:0], d.listings+1, false
	for p := range partitions.Partitions {
		if work.Yield(); p.LogDir() == d.path {
			d.watched = append(d.watched, watched{p: p})
		}
	}
}

// scan looks at the watched partitions that may have changed, and keeps those that the copier works on. It returns the changes of
// keys that do not depend on the bucket. periodic says that retention is checked too.
func (c *Copier) scan(d *directory, periodic bool) (changes []metadata.TierChange) {
	var work background.Work
	var problem *error
	kept := d.watched[:0]
	for _, w := range d.watched {
		if w.quiet && w.log.HighWatermark() == w.highWatermark && w.log.LogStartOffset() == w.start {
			kept = append(kept, w)
			continue
		}
		if work.Yield(); w.p.LogDir() != d.path || w.p.Stalled() {
			d.outdated = true
			continue
		}
		led, leads := w.p.Led()
		if !leads || led.Key == nil && !copies(led.Log.Config().Remote) && !led.Log.Config().Remote.Tiered {
			d.outdated = d.outdated || w.log != nil
			continue
		}
		// A high watermark that has moved may be ahead of led, so the partition is quiet only after one more look.
		highWatermark := led.Log.HighWatermark()
		found := c.look(d, w.p, led, periodic)
		if found.next != nil {
			changes = append(changes, changeOf(w.p, led, *found.next))
		}
		if found.problem != nil {
			problem = new(found.problem)
		}
		moved := highWatermark != w.highWatermark && (w.log != nil || highWatermark != led.Stable)
		kept = append(kept, watched{p: w.p, log: led.Log, start: led.Start, highWatermark: highWatermark, quiet: found.idle && !moved})
	}
	clear(d.watched[len(kept):])
	d.watched = kept
	d.problem.Store(problem)
	return changes
}

func (c *Copier) changeKeys(ctx context.Context, changes []metadata.TierChange) {
	for some := range slices.Chunk(changes, changesPerRequest) {
		short, cancel := context.WithTimeout(ctx, alterTimeout)
		results, err := c.o.AlterTier(short, some)
		cancel()
		for _, r := range results {
			if r.Err != nil && !superseded(r.Err) {
				err = r.Err
			}
		}
		if err != nil && ctx.Err() == nil {
			c.o.Log.Warn().Err(err).Msg("cannot change the tier keys of some partitions; trying again")
			return
		}
	}
}

// copies says whether new records go to the bucket.
func copies(r storage.RemoteConfig) bool { return r.BackedUp || r.Tiered && !r.CopyDisabled }

// finding is the result of a look at a partition.
type finding struct {
	// next is the key that the partition needs, if that does not depend on the bucket.
	next *metadata.Tier
	// idle says that the partition has no work.
	idle bool
	// problem is the reason why a tiered partition cannot be copied.
	problem error
}

// look queues the tasks of a partition, unless the partition first needs another key.
func (c *Copier) look(d *directory, p *replication.Partition, led replication.Led, periodic bool) (f finding) {
	now := c.o.Now()
	c.mu.Lock()
	part := c.partitions[p]
	if part == nil {
		part, periodic = &partition{p: p, writing: make(chan struct{}, 1)}, true
		c.partitions[p] = part
	}
	part.dir, part.listing = d, d.listings
	if part.recovers = part.recovers || p.LacksProducers(); part.recovers {
		d.recoveries.offer(part, &part.recovery, 0, now)
	}
	atRisk := led.Key.IsTiered() && hasObjects(led.Key)
	if atRisk && c.o.Bucket.lacksID.Load() {
		part.markUnverified()
	}
	marks := atRisk && part.verifyRequests > 0 && !led.Key.Damaged
	c.mu.Unlock()

	// A cut concerns neither a key that ends below it, nor a key that has nothing and ends where the log begins, as a new series does.
	if led.Key == nil || led.Key.End <= led.CutTo || !hasObjects(led.Key) && led.Key.End <= led.Start {
		p.ForgetCut(led.CutTo)
		led.CutTo = math.MaxInt64
	}
	next, changed, err := c.desiredKey(p, led, periodic, now)
	var aged, expires bool
	var wantsSeries string
	if err == nil && !changed {
		if periodic {
			aged, err = agedLocally(led, now)
			wantsSeries = outgrown(led, now)
		}
		// A key whose count is out of date is corrected at once, because the count is shown to people.
		expires = hasObjects(led.Key) && (led.Key.Start >= led.Key.OldestEnd || periodic && mayExpire(led, now))
	}
	if err != nil && !superseded(err) {
		c.o.Log.Warn().Err(err).Stringer("partition", p.TopicPartition()).Msg("cannot check the retention of a tiered partition")
	}
	if changed {
		return finding{next: new(next)}
	}
	// The tasks do not wait for these changes, because the controller may be slow to store them.
	if marks {
		f.next = new(*led.Key)
		f.next.Damaged = true
	} else if next, changed = withErasure(led, now); changed && periodic {
		f.next = new(next)
	}
	due, gauges, retention := c.due(part, led, now), gaugesOf(led), retentionUseOf(p, led)
	trims, backlog := periodic && c.trimIsDue(led, now), led.Log.BacklogFrom(copiedTo(led)).Bytes

	c.mu.Lock()
	defer c.mu.Unlock()
	if part.gauges, part.retention = gauges, retention; wantsSeries != "" && part.series == nil {
		part.wantsSeries = wantsSeries
	}
	if expires {
		d.expiries.offer(part, &part.expiry, 0, now)
	}
	if trims {
		d.trims.offer(part, &part.trim, led.Key.Bytes, now)
	}
	if part.series != nil || part.wantsSeries != "" || part.needsMending(led) {
		backlog = led.Log.Size()
	}
	part.noteBacklog(led, backlog)
	switch {
	case due || aged || wantsSeries != "" || !part.dueSince.IsZero() && uncopied(led):
		if part.dueSince.IsZero() {
			part.dueSince = now
		}
		if !c.o.Image().BucketReadOnly() || hasGap(led) {
			d.uploads.offer(part, &part.upload, backlog, now)
		}
	case !part.upload.busy:
		part.dueSince, part.upload = time.Time{}, task{}
		part.dropSeries()
	}
	switch {
	case part.dueSince.IsZero():
		f.idle = err == nil && !expires && !part.busy() && !part.recovers && !p.LacksProducers()
	case !led.Key.IsTiered():
	case c.o.Image().BucketReadOnly():
		f.problem = errReadOnly
	default:
		f.problem = part.upload.err
	}
	return f
}

// forgetUnwatched forgets the partitions that the broker no longer leads, once their tasks have ended. It ends the tasks of
// deleted topics.
func (c *Copier) forgetUnwatched(d *directory) {
	img := c.o.Image()
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, part := range c.partitions {
		switch {
		case part.dir != d || part.listing == d.listings:
		case part.busy():
			d.outdated = true
			for _, t := range part.tasks() {
				if t.cancel != nil && img.TopicByID(p.TopicID()) == nil {
					t.cancel()
				}
			}
		default:
			part.dropSeries()
			part.trust()
			delete(c.partitions, p)
		}
	}
	c.counters.forgetDeleted(img)
}

// copiedTo is the offset at which the next object of the present series begins.
func copiedTo(led replication.Led) int64 {
	if led.Key == nil {
		return led.Start
	}
	return max(led.Key.End, led.Start)
}

// uncopied says whether there are committed records that go to the bucket at some time.
func uncopied(led replication.Led) bool {
	r := led.Log.Config().Remote
	return copies(r) && r.Tiered == led.Key.IsTiered() && led.Stable > copiedTo(led)
}

// hasGap says that a tiered log begins above the end of its key; see mend.
func hasGap(led replication.Led) bool { return led.Key.IsTiered() && led.Start > led.Key.End }

// due says whether a partition has work for an upload now.
func (c *Copier) due(part *partition, led replication.Led, now time.Time) bool {
	r, from := led.Log.Config().Remote, copiedTo(led)
	waited := c.waited(part, led, now)
	c.mu.Lock()
	mends, inSeries := part.needsMending(led), part.series != nil || part.wantsSeries != ""
	c.mu.Unlock()
	switch {
	case mends, r.BackedUp && (inSeries || !continuesCopy(led)):
		return true
	case !uncopied(led):
		return false
	}
	backlog, wait := led.Log.BacklogFrom(from), quietWait
	if r.BackedUp || c.o.Image().Backup().Records {
		wait = c.longestWait()
	}
	if backlog.FirstEnd > led.Stable && backlog.Bytes-led.Log.BacklogFrom(led.Stable).Bytes < object.MaxBytes && waited < wait {
		return false
	}
	// A copy lag only delays. By itself it would give each batch with an old timestamp an object.
	upTo, err := copyLimit(led, now)
	return err != nil || upTo > from // the upload reports the error
}

// waited returns how long the oldest record has waited that is not copied. The first records that a leader finds may have waited
// under other leaders, so the log is asked about them. It is not asked again: with old timestamps, each batch would get an object.
func (c *Copier) waited(part *partition, led replication.Led, now time.Time) time.Duration {
	waits, since := uncopied(led), now
	c.mu.Lock()
	asks := waits && !part.askedLog
	part.askedLog = part.askedLog || waits
	c.mu.Unlock()
	if asks {
		if came, known := led.Log.CameAt(copiedTo(led)); known && came.Before(now) {
			since = came
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !waits {
		part.waitingSince = time.Time{}
		return 0
	}
	if asks || part.waitingSince.IsZero() {
		part.waitingSince = since
	}
	return now.Sub(part.waitingSince)
}

// copyLimit is the offset below which records may be copied now (rule T1).
func copyLimit(led replication.Led, now time.Time) (int64, error) {
	r := led.Log.Config().Remote
	if r.CopyLagMs == 0 {
		return led.Stable, nil
	}
	lagged, err := led.Log.LaggedBelow(copiedTo(led), r.CopyLagMs, r.CopyLagBytes, now)
	return min(lagged, led.Stable), err
}

// agedLocally says that local retention would delete the active segment if it were copied.
func agedLocally(led replication.Led, now time.Time) (bool, error) {
	r, from := led.Log.Config().Remote, copiedTo(led)
	if !r.Tiered || !uncopied(led) {
		return false, nil
	}
	aged, err := led.Log.LaggedBelow(from, r.LocalRetentionMs, -1, now)
	return aged > from, err
}

// outgrown says why the copy of a compacted partition is worth making again, or returns "". The bucket is never compacted.
func outgrown(led replication.Led, now time.Time) string {
	key := led.Key
	if !hasObjects(key) || !key.Compacted || !led.Log.Config().Remote.BackedUp || key.Start >= key.OldestEnd || led.Log.CleanedBelow() <= key.Start {
		return ""
	}
	size := led.Log.Size()
	if key.Bytes > 2*size {
		return "the copy has twice the size of the compacted log"
	}
	if now.Sub(time.UnixMilli(key.Began)) >= seriesAge {
		if above, err := led.Log.BytesFrom(key.End); err == nil && key.Bytes > size-above {
			return "the copy is a week old, and the log was compacted since"
		}
	}
	return ""
}
