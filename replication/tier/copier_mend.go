package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// mend brings the key of a tiered partition into line with a listing of its folder. There are two reasons for that:
//
//   - The log begins above the end of the key, because the metadata was restored from a backup and the disks have survived. The
//     records in between are in objects that the key does not know.
//   - The bucket may have lost an object; see markUnverified. The leader copies its disk again from the first lost offset that the disk has.
//     The key moves to the new objects once they have reached its end, so the key never goes back, and once a new listing has all
//     of them. Lost offsets that the disk lacks stay in the key, which names them, and readers get an error for them.
//
// Each call does one step.
func (c *Copier) mend(ctx context.Context, part *partition, led replication.Led) error {
	if hasGap(led) {
		part.repair = nil
		listing, err := c.listFolder(ctx, c.chainOf(part.p, led.Key))
		if err != nil {
			return err
		}
		return c.closeGap(ctx, part.p, led, listing)
	}
	if part.readsBack(led) {
		return c.continueReadBack(ctx, part, led)
	}
	key, r := *led.Key, part.repair
	if r == nil || r.epoch != led.Epoch || r.replaces != key.Object || r.key.End < led.Start {
		part.repair = nil
	} else if r.key.End < key.End {
		return c.continueRepair(ctx, part, led, r)
	} else {
		key = raised(r.key, led, key.Start)
	}
	repaired, verifyRequests := part.repair != nil, c.markUnverified(part)
	r, err := c.planRepair(ctx, part, led, key)
	switch {
	case err != nil:
		return err
	case r.list == nil:
		return c.endRepair(ctx, part, r, verifyRequests)
	}
	if part.repair = r; repaired {
		return errors.New("the bucket has lost more records during the repair") // the next attempt follows a pause
	}
	return nil
}

// needsMending says whether a partition has work for mend. The caller holds Copier.mu.
func (part *partition) needsMending(led replication.Led) bool {
	if !led.Key.IsTiered() {
		return false
	}
	asked := (led.Key.Damaged || max(led.Start, led.Key.Start) < led.Key.LostEnd) && led.Key.Revision != part.mendedRevision
	return hasGap(led) || part.verifyRequests > 0 || asked
}

// mends is needsMending for a caller that does not hold mu.
func (c *Copier) mends(part *partition, led replication.Led) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return part.needsMending(led)
}

func (c *Copier) listFolder(ctx context.Context, chain object.Chain) (object.Listing, error) {
	if err := c.o.Bucket.provesLoss(ctx); err != nil {
		return nil, err
	}
	listing, err := chain.List(ctx)
	if err != nil {
		return nil, err
	}
	return listing, c.o.Bucket.Check(ctx) // the listing of a file system that is not mounted is empty
}

// repair is a copy of the disk that replaces the objects of a key from a lost offset on.
type repair struct {
	epoch int32
	// readBack says that a read-back has preceded the plan.
	readBack bool
	// replaces is the newest object of the key when the repair began.
	replaces metadata.TierObject
	// key has the objects that stay, and those that were stored so far. list is what the next object lists of them, or nil if there
	// is nothing to copy.
	key  metadata.Tier
	list *object.Footer
	// lostHead is the newest object of the key if that is lost and the disk has nothing of it.
	lostHead metadata.TierObject
}

// planRepair compares a key with a listing. It returns a repair that begins at the first lost offset on the disk, if there is one.
//
// A listing does not show changed bytes. So the records are read where a consumer may have found damage that a disk can repair: at the
// start of this disk, at the last report, and at the end of the loss that the key names.
func (c *Copier) planRepair(ctx context.Context, part *partition, led replication.Led, key metadata.Tier) (*repair, error) {
	p, chain := part.p, c.chainOf(part.p, &key)
	listing, err := c.listFolder(ctx, chain)
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	suspects := []int64{led.Start, part.reportedTo - 1, led.Key.LostEnd - 1}
	c.mu.Unlock()
	suspect := func(from, to int64) bool {
		return slices.ContainsFunc(suspects, func(offset int64) bool { return from <= offset && offset < to })
	}
	r := &repair{epoch: led.Epoch, readBack: led.Key.ReadBack, replaces: led.Key.Object, key: withoutObjects(key, key.Start)}
	for item, err := range chain.Verify(ctx, listing) {
		var found damage
		if err == nil {
			found, err = c.findDamage(ctx, part, led, chain, item, suspect)
		}
		if err != nil {
			return nil, err
		}
		repairs := found.why != nil && found.to > led.Start
		if repairs {
			item.End, item.LastEpoch = max(led.Start, r.key.End), certainEpochAt(led.Log, max(led.Start, r.key.End)-1)
		}
		if item.Lost == nil && found.from < item.End {
			item.Lost = found.why
		}
		if item.End > r.key.End {
			c.keepItem(p, r, &key, item, min(found.to, item.End))
		} else if !hasObjects(&r.key) {
			r.key.Epoch = item.LastEpoch
		}
		if repairs {
			c.o.Log.Warn().Err(found.why).Stringer("partition", p.TopicPartition()).Int64("from", r.key.End).
				Msg("an object is missing or damaged; copying its records from the disk again")
			r.list, err = chain.Before(ctx, r.key.End)
			return r, err
		}
	}
	if hasObjects(&key) {
		r.key.Object = key.Object // the last item of a part is only the beginning of an object
		r.key.Bytes, err = chain.BytesAbove(ctx, key.Start)
	}
	return r, err
}

// findDamage returns the damage of an item for planRepair.
func (c *Copier) findDamage(
	ctx context.Context, part *partition, led replication.Led, chain object.Chain, item object.Item, suspect func(from, to int64) bool,
) (damage, error) {
	if found := part.readBack.damageIn(item); found.why != nil && part.repair == nil { // a repair has replaced it otherwise
		return found, nil
	}
	found := damage{item.Start, item.End, item.Lost}
	if found.why == nil {
		found = readSuspects(ctx, chain, item, suspect)
	}
	switch {
	case found.why != nil && found.to > led.Start:
		return found, c.confirmDamage(ctx, part, found.why)
	case found.why != nil && item.Lost == nil:
		return found, c.o.Bucket.Check(ctx)
	}
	return found, nil
}

// readSuspects reads the chunks of an item that have suspect offsets, and returns the last that fails.
func readSuspects(ctx context.Context, chain object.Chain, item object.Item, suspect func(from, to int64) bool) damage {
	start := max(item.Start, chain.Key.Start)
	if !suspect(start, item.End) {
		return damage{}
	}
	f, err := chain.Footers(ctx, item.Ref)
	if err != nil {
		return damage{start, item.End, err}
	}
	of := layoutOf(f)
	for i, chunk := range slices.Backward(f.Chunks) {
		if from, to := max(of.from(i), start), min(chunk.End, item.End); from < to && suspect(from, to) {
			if _, err := object.ReadChunk(ctx, chain.Store, chain.Folder, item.Name, chunk); err != nil {
				return damage{from, to, err}
			}
		}
	}
	return damage{}
}

// keepItem adds the next item of a key to the key of its repair. If the item has lost records, they end at lostEnd.
func (c *Copier) keepItem(p *replication.Partition, r *repair, key *metadata.Tier, item object.Item, lostEnd int64) {
	from, oldest := r.key.End, !hasObjects(&r.key)
	if r.key = with(r.key, rangeOf(item)); oldest {
		if r.key.OldestStart = oldestStart(key, item); r.key.OldestStart < key.Start {
			r.key.Erased = key.Erased
		}
		r.key.Oldest = oldestAge(key, item)
	}
	if item.Lost == nil {
		return
	}
	if r.key.LostEnd == 0 {
		r.key.LostStart = from
	}
	if r.key.LostEnd = lostEnd; item.End == key.End {
		r.lostHead = key.Object
	}
	c.o.Log.Error().Err(item.Lost).Stringer("partition", p.TopicPartition()).Int64("from", from).Int64("to", lostEnd-1).
		Msg("the bucket has lost records that the disk no longer has; consumers get an error for these offsets")
}

// continueRepair uploads the next object of a repair.
func (c *Copier) continueRepair(ctx context.Context, part *partition, led replication.Led, r *repair) error {
	if led.Stable < led.Key.End {
		return fmt.Errorf("%w: the high watermark has yet to reach the end of the bucket", kerr.OffsetNotAvailable)
	}
	f, err := c.upload(ctx, part, led, r.key, r.list, led.Key.End, false)
	if errors.Is(err, errNoBatches) { // compaction has left a gap at the end of the key
		f, err = c.upload(ctx, part, led, r.key, r.list, led.Stable, false)
	}
	if err == nil {
		r.key, r.list, part.stored = with(r.key, f.Self()), f, nil
	}
	return err
}

// endRepair stores the key of a repair that has nothing to copy. verifyRequests is the partition's count before the repair's
// listing.
func (c *Copier) endRepair(ctx context.Context, part *partition, r *repair, verifyRequests int64) error {
	var revision int64
	err := c.alter(ctx, part.p, r.epoch, func(now replication.Led) (metadata.Tier, bool) {
		if !now.Key.IsTiered() || now.Key.Series != r.key.Series || now.Key.Object != r.replaces || now.Key.End > r.key.End {
			return metadata.Tier{}, false
		}
		revision = now.Key.Revision
		return raised(r.key, now, now.Key.Start), now.ContinuesTier() && (r.readBack || !now.Key.ReadBack)
	})
	if err == nil || superseded(err) {
		part.repair = nil
	}
	if err != nil {
		return err
	}
	part.readBack = nil
	c.mu.Lock()
	defer c.mu.Unlock()
	if part.mendedRevision, part.lostHead = revision, r.lostHead; part.verifyRequests == verifyRequests {
		part.trust()
	}
	return nil
}
