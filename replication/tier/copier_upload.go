package tier

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// copyNext uploads the next object of a partition, and reports whether another one is due.
func (c *Copier) copyNext(ctx context.Context, part *partition) (more bool, err error) {
	done, err := part.startWriting(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	led, leads := part.p.Led()
	if !leads {
		return false, nil
	}
	mends := c.mends(part, led)
	if !mends {
		part.repair, part.readBack = nil, nil
	}
	switch r := led.Log.Config().Remote; {
	case c.o.Image().BucketReadOnly() && !hasGap(led):
		return false, nil
	case mends:
		err = c.mend(ctx, part, led)
	case !copies(r) || r.Tiered != led.Key.IsTiered():
		return false, nil
	default:
		if s := c.seriesFor(part, led); s != nil {
			err = c.continueSeries(ctx, part, led, s)
		} else {
			err = c.extend(ctx, part, led)
		}
	}
	if !errors.Is(err, errMayPass) {
		part.failingSince = time.Time{}
	}
	if errors.Is(err, errSuperseded) {
		part.stored = nil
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
	if !continuesCopy(led) {
		return errSuperseded
	}
	first := c.newSeries(part.p, led)
	// present is the key that the object is added to. The start of a backup follows that of its log.
	present := func(led replication.Led) metadata.Tier {
		if led.Key == nil {
			return raised(first, led, led.Start)
		}
		return withLogStart(*led.Key, led)
	}
	key, began := present(led), c.o.Now()
	upTo, err := copyLimit(led, began)
	if err != nil {
		return err
	}
	// The gaps in a mirror topic are those of its source.
	f, err := c.upload(ctx, part, led, key, nil, upTo, key.Compacted && !led.Mirror)
	switch {
	case errors.Is(err, errLostList) && key.Tiered:
		c.markUnverified(part)
		return nil
	case errors.Is(err, errCompacted), errors.Is(err, errLostList):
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
	e := f.Self()
	err = c.alter(ctx, part.p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) {
		next, fits := extended(present(now), key.Object, e)
		return next, fits && now.ContinuesTier() && next.ContinuedBy(now.Log.LogEndOffset(), now.Log.EpochAt(next.End-1))
	})
	if err != nil {
		return err
	}
	if part.stored = nil; e.Name.End >= upTo {
		c.mu.Lock()
		part.waitingSince = began
		c.mu.Unlock()
	}
	return nil
}

var (
	errCompacted = errors.New("the log was compacted before it was copied, so a tombstone may be gone")
	errLostList  = errors.New("the newest object, which lists the others, is missing, damaged or unreadable")
	errNoBatches = errors.New("there are no batches to copy")
)

// storedObject is an object that a later attempt can use, if the bucket or the controller has failed during or after the upload.
type storedObject struct {
	footer *object.Footer
	// follows is the newest object of the key for which it was stored.
	follows metadata.TierObject
	// unconfirmed says that the upload has failed. The store may have the object all the same, so the next attempt sends the same bytes
	// under the same name.
	unconfirmed bool
}

// upload stores the batches from the end of key up to an offset as one object, as many as fit, and returns its footer once the bucket
// has confirmed it. list is what the object lists, or nil for the objects of key. With rejectGaps, upload fails with errCompacted if
// offsets are missing.
func (c *Copier) upload(
	ctx context.Context, part *partition, led replication.Led, key metadata.Tier, list *object.Footer, upTo int64, rejectGaps bool,
) (_ *object.Footer, err error) {
	if err := c.o.Bucket.checkUnlessFound(ctx); err != nil {
		return nil, err
	}
	folder := c.folder(part.p, &key)
	if !part.stored.continues(key, led) {
		part.stored = nil
	}
	if part.stored == nil || part.stored.unconfirmed {
		if list == nil {
			if list, err = c.listOf(ctx, part, &key); err != nil {
				return nil, err
			}
		}
		content := &content{ctx: ctx, pacer: c.limit.all, activity: &part.activity}
		defer content.close()
		if part.stored != nil {
			content.earlier, upTo = part.stored.footer, min(upTo, part.stored.footer.End)
		}
		place := object.Place{Name: c.nextName(part, led, key.Series), Previous: list, LogStart: key.Start}
		footer, err := content.gather(led.Log, object.NewBuilder(key.End, key.Epoch), upTo, rejectGaps, place)
		if err == nil && led.Key == nil {
			err = c.claimFolder(ctx, part.p, led, key)
		}
		if part.stored = nil; err == nil {
			err = c.put(ctx, part, folder, footer, content.forPut())
			part.stored = &storedObject{footer, key.Object, err != nil}
		}
		if err != nil {
			return nil, err
		}
	}
	footer := part.stored.footer
	if err = c.confirm(ctx, folder, footer); object.IsLost(err) {
		part.stored = nil
	}
	return footer, err
}

// continues says whether the object is what an upload for a key would store now. s may be nil.
func (s *storedObject) continues(key metadata.Tier, led replication.Led) bool {
	if s == nil {
		return false
	}
	_, fits := extended(key, s.follows, s.footer.Self())
	return fits && s.footer.Self().Name.Epoch == led.Epoch && s.footer.End <= min(led.Stable, led.CutTo)
}

// listOf returns what the next object of a key lists. It fails with errLostList if the newest object is lost or keeps failing
// alone, unless mend has dealt with that.
func (c *Copier) listOf(ctx context.Context, part *partition, key *metadata.Tier) (*object.Footer, error) {
	head, has := object.Head(key)
	if !has {
		return nil, nil
	}
	chain := c.chainOf(part.p, key)
	list, err := chain.Footers(ctx, head)
	c.mu.Lock()
	failedBefore := part.upload.failures > 0
	c.mu.Unlock()
	switch {
	case err == nil:
		return list, nil
	case key.Object == part.lostHead, head.IsPart():
		return chain.Before(ctx, key.End)
	case !object.IsLost(err) && (!failedBefore || !chain.FailsAlone(ctx, head)):
		return nil, err
	}
	if wrong := cmp.Or(c.o.Bucket.provesLoss(ctx), object.CheckID(ctx, c.o.Store, chain.Folder)); wrong != nil {
		return nil, wrong
	}
	return nil, fmt.Errorf("%w: %w", errLostList, err)
}

// claimFolder gives a partition its first key, which has no objects. The cleanup enters only the folders that a key names, and the
// topic may be deleted during the first upload.
func (c *Copier) claimFolder(ctx context.Context, p *replication.Partition, led replication.Led, key metadata.Tier) error {
	empty := metadata.Tier{Folder: key.Folder, Series: key.Series, Epoch: -1, Began: key.Began}
	return c.alter(ctx, p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) {
		if now.Key != nil {
			return *now.Key, true
		}
		return empty, true
	})
}

func (c *Copier) put(ctx context.Context, part *partition, folder string, footer *object.Footer, content *remote.Content) error {
	c.mu.Lock()
	turns := part.dir.putting
	c.mu.Unlock()
	done, err := takeTurn(ctx, turns)
	if err != nil {
		return err
	}
	defer done()
	if c.o.Image().BucketReadOnly() {
		return errSuperseded
	}
	e := footer.Self()
	if err := c.o.Store.Put(ctx, folder+e.Name.String(), content, e.Size()); err != nil {
		return err
	}
	if c.o.Image().BucketReadOnly() { // a copy of the paused bucket may lack the object, so no key must name it
		return errSuperseded
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counters.add(part.p.Topic(), TopicCopies{Objects: 1, CopiedBytes: e.Bytes})
	return nil
}

// confirm makes sure that an object can be read, and is in the right bucket, before replicas delete their own copies. The store has
// verified the checksum of all its bytes. Both requests run at once.
func (c *Copier) confirm(ctx context.Context, folder string, footer *object.Footer) error {
	found := make(chan error, 1)
	go func() { found <- c.o.Bucket.findID(ctx) }()
	_, err := object.ReadFooter(ctx, c.o.Store, folder, footer.Self().Ref)
	if err != nil {
		err = fmt.Errorf("reading back an object that was just stored: %w", err)
	}
	return cmp.Or(<-found, err)
}
