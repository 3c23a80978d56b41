package tier

import (
	"cmp"
	"context"
	"slices"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// After a restore of the metadata from a file, the disks may begin above the end of the tier key. The records in between are in objects
// that the key does not know. The log start never passes an object that exists: offsets that cannot be found are lost, like any others.

// closeGap extends the key to the log. If the bucket has no object of the partition, all of them may have been deleted since the backup
// of the metadata, and the log starts where the disk does.
func (c *Copier) closeGap(ctx context.Context, p *replication.Partition, led replication.Led, listing object.Listing) error {
	seen := *led.Key
	next, err := c.keyThatTheLogContinues(ctx, p, led, listing)
	expired := expiredBeforeTiering(led, listing)
	if err == nil && !hasObjects(&next) && !expired {
		next, err = c.keyEndingWithLoss(ctx, p, led, listing)
	}
	if err != nil {
		return err
	}
	if !hasObjects(&next) {
		next = raised(seen, led, led.Start)
	}
	err = c.alter(ctx, p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) { return next, now.Key != nil && *now.Key == seen })
	if err != nil {
		return err
	}
	level := zerolog.WarnLevel
	if (!hasObjects(&next) || next.Damaged) && !led.Mirror && !expired {
		level = zerolog.ErrorLevel
	}
	c.o.Log.WithLevel(level).Stringer("partition", p.TopicPartition()).Int64("old_start", seen.Start).Int64("old_end", seen.End).
		Int64("start", next.Start).Int64("end", next.End).Bool("lacks_records", next.Damaged).
		Msg("the log began above the end of its tier key; the key now has the objects that were found in the bucket")
	return nil
}

// expiredBeforeTiering says that the gap has another cause: this replica's retention was ahead of the former leader's when the topic
// became tiered, and the copy has never reached this disk. As in any topic, the log then starts where the new leader's does.
func expiredBeforeTiering(led replication.Led, listing object.Listing) bool {
	for name := range listing {
		if name.End >= led.Start {
			return false
		}
	}
	return led.Start <= led.Key.UntieredEnd
}

// keyThatTheLogContinues returns the key that ends with the newest object whose last record the log has. If there is no such object, the
// key has no objects.
func (c *Copier) keyThatTheLogContinues(ctx context.Context, p *replication.Partition, led replication.Led, listing object.Listing) (none metadata.Tier, _ error) {
	chain := c.chainOf(p, led.Key)
	candidates := slices.DeleteFunc(listing.NewestFirst(), func(n object.Name) bool {
		return n.End < led.Start || n.End > led.Log.LogEndOffset() || chain.Abandoned(n)
	})
	slices.SortStableFunc(candidates, func(a, b object.Name) int {
		return cmp.Or(cmp.Compare(b.Series, a.Series), cmp.Compare(b.Epoch, a.Epoch))
	})
	for _, name := range candidates {
		head, err := object.ReadRef(ctx, c.o.Store, chain.Folder, name, listing[name].Size)
		if err == nil {
			_, err = chain.Footers(ctx, head)
		}
		var key metadata.Tier
		if err == nil {
			key, err = c.keyEndingWith(ctx, p, led.Key, object.Entry{Ref: head}, listing)
		}
		if err != nil && !object.IsLost(err) {
			return none, err
		}
		if err == nil && key.ContinuedBy(led.Log.LogEndOffset(), led.Log.ClosestEpochAt(key.End-1, key.Epoch)) {
			return key, nil
		}
	}
	return none, nil
}

// keyEndingWithLoss returns a key that ends where the disk begins, and whose last offsets are lost. Its newest object is a part (see
// object.Ref.IsPart), so each walk looks for the objects below. An object that is put back counts if it ends within the leader epoch of
// the offset before the disk. A longer object may have records that the log has lost, and whose offsets the log has used again.
func (c *Copier) keyEndingWithLoss(ctx context.Context, p *replication.Partition, led replication.Led, listing object.Listing) (metadata.Tier, error) {
	last := object.Entry{
		Ref:       object.Ref{Name: object.Name{Series: led.Key.Series, End: led.Start, Epoch: led.Epoch}},
		LastEpoch: certainEpochAt(led.Log, led.Start-1), MaxTimestamp: c.o.Now().UnixMilli(),
	}
	for name := range listing {
		if name.End < led.Start {
			last.Name.Series = max(last.Name.Series, name.Series)
		}
	}
	if _, end := led.Log.EndOffsetForEpoch(last.LastEpoch); end > led.Start {
		last.Bytes = end - led.Start
	}
	if came, known := led.Log.CameAt(led.Start); known {
		last.MaxTimestamp = came.UnixMilli()
	}
	return c.keyEndingWith(ctx, p, led.Key, last, listing)
}

// keyEndingWith returns the key whose newest object is last. The times and the epoch of last count only if it is lost. The key begins
// with the first object that exists, because the cleanup may have deleted the objects before it. An object that is missing after that
// is lost.
func (c *Copier) keyEndingWith(ctx context.Context, p *replication.Partition, seen *metadata.Tier, last object.Entry, listing object.Listing) (metadata.Tier, error) {
	all := metadata.Tier{
		Folder: seen.Folder, Series: last.Name.Series, Object: last.InKey(), End: last.Name.End, Epoch: last.LastEpoch,
		MaxTimestamp: last.MaxTimestamp, Began: seen.Began, Tiered: true, UntieredEnd: seen.UntieredEnd,
	}
	if all.Series == seen.Series {
		all.Start = seen.Start
	}
	key := withoutObjects(all, all.Start)
	for item, err := range c.chainOf(p, &all).Verify(ctx, listing) {
		switch {
		case err != nil:
			return key, err
		case hasObjects(&key):
			key = with(key, rangeOf(item))
			key.Damaged = key.Damaged || item.Lost != nil
		case item.Lost == nil:
			key = with(withoutObjects(key, max(item.Start, all.Start)), rangeOf(item))
		case !object.IsLost(item.Lost):
			return key, item.Lost
		}
	}
	if hasObjects(&key) {
		key.Object = all.Object
	}
	return key, nil
}
