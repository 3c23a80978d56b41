package tier

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// copyNext uploads the next object of a partition, and reports whether another one is due.
func (c *Copier) copyNext(ctx context.Context, part *partition) (more bool, err error) {
	led, leads := part.p.Led()
	if !leads {
		return false, nil
	}
	if hasGap(led) {
		return false, c.mend(ctx, part.p, led)
	}
	if r := led.Log.Config().Remote; !copies(r) || r.Tiered != led.Key.IsTiered() || c.o.Image().BucketReadOnly() {
		return false, nil
	}
	if s := c.seriesFor(part, led); s != nil {
		err = c.continueSeries(ctx, part, led, s)
	} else {
		err = c.extend(ctx, part, led)
	}
	if err != nil {
		return false, err
	}
	if led, leads = part.p.Led(); !leads {
		return false, nil
	}
	if more = c.due(part, led, c.o.Now()); !more {
		c.mu.Lock()
		part.dueSince = time.Time{}
		c.mu.Unlock()
	}
	return more, nil
}

// extend adds an object to the series of the key.
func (c *Copier) extend(ctx context.Context, part *partition, led replication.Led) error {
	if !led.ContinuesTier() {
		return errSuperseded
	}
	first := c.newSeries(part.p, led)
	// present is the key that the object is added to. The start of a backup follows that of its log.
	present := func(led replication.Led) metadata.Tier {
		if led.Key == nil {
			return raised(first, led, led.Start)
		}
		if led.Key.Tiered {
			return *led.Key
		}
		return raised(*led.Key, led, led.Start)
	}
	key, began := present(led), c.o.Now()
	upTo, err := copyLimit(led, began)
	if err != nil {
		return err
	}
	// The gaps in a mirror topic are those of its source.
	e, err := c.upload(ctx, part.p, led, key, upTo, key.Compacted && !led.Mirror)
	switch {
	case errors.Is(err, errCompacted), errors.Is(err, errLostList) && !key.Tiered:
		c.mu.Lock()
		part.wantsSeries = err.Error()
		c.mu.Unlock()
		return nil
	case errors.Is(err, errNoBatches):
		c.mu.Lock()
		part.waitingSince, part.dueSince = time.Time{}, time.Time{}
		c.mu.Unlock()
		return errSuperseded
	case err != nil:
		return err
	}
	err = c.alter(ctx, part.p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) {
		next, fits := extended(present(now), key.Object, e)
		return next, fits && now.ContinuesTier() && next.ContinuedBy(now.Log.LogEndOffset(), now.Log.EpochAt(next.End-1))
	})
	if err == nil && e.Name.End >= upTo {
		c.mu.Lock()
		part.waitingSince = began
		c.mu.Unlock()
	}
	return err
}

var (
	errCompacted = errors.New("the log was compacted before it was copied, so a tombstone may be gone")
	errLostList  = errors.New("the newest object, which lists the others, is missing or damaged")
	errNoBatches = errors.New("there are no batches to copy")
)

// upload stores the batches from the end of key up to an offset as one object, as many as fit, and verifies the object. With
// rejectGaps it fails with errCompacted if offsets are missing.
func (c *Copier) upload(ctx context.Context, p *replication.Partition, led replication.Led, key metadata.Tier, upTo int64, rejectGaps bool) (e object.Entry, err error) {
	if err := c.o.Bucket.checkUnlessFound(ctx); err != nil {
		return e, err
	}
	folder := c.folder(p, &key)
	place := object.Place{Name: object.Name{Series: key.Series, Epoch: led.Epoch, Random: rand.Uint64()}, LogStart: key.Start}
	if head, has := object.Head(&key); has {
		if place.Previous, err = object.ReadFooter(ctx, c.o.Store, folder, head); lostObject(err) {
			if wrong := c.o.Bucket.findID(ctx); wrong != nil {
				return e, wrong
			}
			return e, fmt.Errorf("%w: %w", errLostList, err)
		} else if err != nil {
			return e, err
		}
	}
	content := &content{ctx: ctx, pacer: c.pacer}
	defer content.close()
	footer, err := content.gather(led.Log, object.NewBuilder(key.End, key.Epoch), upTo, rejectGaps, place)
	if err != nil {
		return e, err
	}
	e = footer.Self()
	if c.o.Image().BucketReadOnly() {
		return e, errSuperseded
	}
	if err := c.o.Store.Put(ctx, folder+e.Name.String(), content.forPut(), e.Size()); err != nil {
		return e, err
	}
	if err := c.readBack(ctx, folder, footer); err != nil {
		return e, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counters.add(p.Topic(), TopicCopies{Objects: 1, CopiedBytes: e.Bytes})
	return e, nil
}

// readBack makes sure that an object was stored, and in the right bucket, before replicas delete their own copies.
func (c *Copier) readBack(ctx context.Context, folder string, footer *object.Footer) error {
	self := footer.Self()
	_, err := object.ReadFooter(ctx, c.o.Store, folder, self.Ref)
	if err == nil {
		_, err = object.ReadChunk(ctx, c.o.Store, folder, self.Name, footer.Chunks[self.Name.Random%uint64(len(footer.Chunks))])
	}
	if err != nil {
		return fmt.Errorf("reading back an object that was just stored: %w", err)
	}
	return c.o.Bucket.findID(ctx)
}

// series is a new, whole copy of a backed-up partition. The key keeps the former series until this one has caught up, so that the
// bucket always has a usable copy. The gaps that the log has are harmless here: the cleaner keeps each tombstone and marker that the
// series has yet to copy, so the series gets it if it got a record that it cancels.
type series struct {
	// key is what the series has so far.
	key   metadata.Tier
	epoch int32
	// target is the last stable offset when the series began.
	target  int64
	release func()
}

// dropSeries ends the series that is under way. The caller holds Copier.mu, and no other upload is running.
func (part *partition) dropSeries() {
	if part.series != nil {
		part.series.release()
	}
	part.series, part.wantsSeries = nil, ""
}

// seriesFor returns the series that is under way, and begins one if the partition needs it.
func (c *Copier) seriesFor(part *partition, led replication.Led) *series {
	cfg := led.Log.Config()
	c.mu.Lock()
	defer c.mu.Unlock()
	s, why := part.series, part.wantsSeries
	switch {
	case !cfg.Remote.BackedUp:
		part.dropSeries()
		return nil
	case s != nil && s.epoch == led.Epoch && s.key.Compacted == cfg.Compact:
		return s
	case !led.ContinuesTier() && led.Key.Compacted != cfg.Compact:
		why = "cleanup.policy has changed"
	case !led.ContinuesTier():
		why = "the log no longer continues the copy"
	case why == "" && (hasObjects(led.Key) || !cfg.Compact && (led.Key == nil || !led.Key.Compacted)):
		part.dropSeries()
		return nil
	}
	part.dropSeries()
	if hasObjects(led.Key) {
		c.o.Log.Info().Stringer("partition", part.p.TopicPartition()).Str("reason", why).Msg("copying the whole partition to the bucket again")
	}
	s = &series{key: raised(c.newSeries(part.p, led), led, led.Start), epoch: led.Epoch, target: led.Stable}
	s.key.Compacted, s.release = cfg.Compact, part.p.KeepRemovalsForCopy(led.Start)
	part.series, part.wantsSeries = s, why
	return s
}

// continueSeries uploads the next object of a series, and moves the key to the series once that has caught up.
func (c *Copier) continueSeries(ctx context.Context, part *partition, led replication.Led, s *series) error {
	if s.key = raised(s.key, led, led.Start); s.key.End < max(s.target, led.Log.CleanedBelow()) {
		e, err := c.upload(ctx, part.p, led, s.key, led.Stable, false)
		switch {
		case errors.Is(err, errLostList):
			s.epoch = -1 // so that the next attempt begins again
			return err
		case errors.Is(err, errNoBatches):
			// A new leader's stable offset can be below what it has cleaned, until its followers have fetched.
			return fmt.Errorf("%w: the log has no committed batch from offset %d on", kerr.OffsetNotAvailable, s.key.End)
		case err != nil:
			return err
		}
		s.key, _ = extended(s.key, s.key.Object, e)
		s.release = part.p.KeepRemovalsForCopy(s.key.End)
		if s.key.End < max(s.target, led.Log.CleanedBelow()) {
			return nil
		}
	}
	err := c.alter(ctx, part.p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) {
		fits := now.Log.Config().Remote.BackedUp && (now.Key == nil || !now.Key.Tiered && now.Key.Series <= s.key.Series)
		return s.key, fits && s.key.ContinuedBy(now.Log.LogEndOffset(), now.Log.EpochAt(s.key.End-1))
	})
	if err == nil {
		part.p.ForgetCut(led.CutTo)
	}
	if err == nil || superseded(err) {
		c.mu.Lock()
		part.dropSeries()
		part.waitingSince = time.Time{}
		c.mu.Unlock()
	}
	return err
}
