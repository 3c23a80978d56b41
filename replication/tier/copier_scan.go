package tier

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
)

const (
	scanEvery = time.Second
	// longestWait is how long the records of a quiet partition wait for their object. Restore points have them in the meantime.
	longestWait = 6 * time.Hour
	// seriesAge is when a compacted partition is copied again, so that superseded records leave the bucket.
	seriesAge = 7 * 24 * time.Hour
	// changesPerRequest bounds a request to the controller.
	changesPerRequest = 1000
)

// directory is the copier's part for one log directory.
type directory struct {
	path              string
	wake              chan struct{}
	uploads, expiries *queue
	// scans counts the scans. Only the scanning goroutine uses it.
	scans int64
	// trouble is why a tiered partition of the directory cannot be copied, or nil.
	trouble atomic.Pointer[error]
}

var errReadOnly = errors.New("this cluster is a drill, or another cluster writes to the bucket")

func (c *Copier) scanLoop(ctx context.Context, d *directory, partitions *replication.Manager) {
	ticker := time.NewTicker(min(scanEvery, c.interval))
	defer ticker.Stop()
	for {
		c.scan(ctx, d, partitions)
		select {
		case <-ticker.C:
		case <-d.wake:
		case <-ctx.Done():
			return
		}
	}
}

// scan looks at each partition that this broker leads in a directory. It does not use the bucket.
func (c *Copier) scan(ctx context.Context, d *directory, partitions *replication.Manager) {
	d.scans++
	var changes []metadata.TierChange
	for p := range partitions.Partitions {
		if p.LogDir() != d.path || p.Stalled() {
			continue
		}
		led, leads := p.Led()
		if !leads || led.Key == nil && !copies(led.Log.Config().Remote) && !led.Log.Config().Remote.Tiered {
			continue
		}
		if next, changed := c.look(d, p, led); changed {
			changes = append(changes, changeOf(p, led, next))
		}
	}
	c.endScan(d)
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

// look returns the next key if a partition needs one that does not depend on the bucket. Otherwise it queues the partition's tasks.
func (c *Copier) look(d *directory, p *replication.Partition, led replication.Led) (next metadata.Tier, changed bool) {
	now := c.o.Now()
	c.mu.Lock()
	part := c.partitions[p]
	if part == nil {
		part = &partition{p: p}
		c.partitions[p] = part
	}
	part.dir, part.scan = d, d.scans
	periodic := now.Sub(part.checked) >= c.interval
	if periodic {
		part.checked = now
	}
	c.mu.Unlock()

	if led.Key == nil || led.Key.End <= led.CutTo {
		p.ForgetCut(led.CutTo)
	}
	next, changed, err := c.settle(p, led, periodic, now)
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
		return next, true
	}
	due, gauges, retention := c.due(part, led, now), gaugesOf(led), retentionUseOf(p, led)

	c.mu.Lock()
	defer c.mu.Unlock()
	if part.gauges, part.retention = gauges, retention; wantsSeries != "" && part.series == nil {
		part.wantsSeries = wantsSeries
	}
	if expires {
		d.expiries.offer(part, &part.expiry, now)
	}
	switch {
	case due || aged || wantsSeries != "" || !part.dueSince.IsZero() && uncopied(led):
		if part.dueSince.IsZero() {
			part.dueSince = now
		}
		if !c.o.Image().BucketReadOnly() || hasGap(led) {
			d.uploads.offer(part, &part.upload, now)
		}
	case !part.upload.busy:
		part.dueSince, part.upload = time.Time{}, task{}
		part.dropSeries()
	}
	return next, false
}

// endScan forgets the partitions that the broker no longer leads.
func (c *Copier) endScan(d *directory) {
	var trouble *error
	img := c.o.Image()
	c.mu.Lock()
	defer c.mu.Unlock()
	for p, part := range c.partitions {
		switch {
		case part.dir != d:
		case part.scan != d.scans && !part.upload.busy && !part.expiry.busy:
			part.dropSeries()
			delete(c.partitions, p)
		case part.dueSince.IsZero() || !p.Tier().IsTiered():
		case img.BucketReadOnly():
			trouble = new(errReadOnly)
		case part.upload.err != nil:
			trouble = new(part.upload.err)
		}
	}
	d.trouble.Store(trouble)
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
	c.mu.Lock()
	if !uncopied(led) {
		part.waitingSince = time.Time{}
	} else if part.waitingSince.IsZero() {
		part.waitingSince = now
	}
	waited, inSeries := now.Sub(part.waitingSince), part.series != nil || part.wantsSeries != ""
	c.mu.Unlock()
	switch {
	case hasGap(led), r.BackedUp && (inSeries || !led.ContinuesTier()):
		return true
	case !uncopied(led):
		return false
	case r.CopyLagMs != 0:
		upTo, err := copyLimit(led, now)
		return err != nil || upTo > from // the upload reports the error
	}
	backlog := led.Log.BacklogFrom(from)
	return backlog.FirstEnd <= led.Stable || backlog.Bytes-led.Log.BacklogFrom(led.Stable).Bytes >= object.MaxBytes || waited >= longestWait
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
