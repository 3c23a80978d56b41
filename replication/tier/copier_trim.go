package tier

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// The log start can lie within the oldest object, which then has erased records. If the start has not left that object after
// Copier.longestWait, the object is stored again without them. So are the objects whose footers lead to it, at most two as a rule,
// because an object never changes. The cleanup deletes the former objects. A partition whose start keeps moving costs nothing, or
// one trim in each longestWait.

// withErasure returns the key with the time since which its oldest object has erased records. It reports false if the key stays.
func withErasure(led replication.Led, now time.Time) (metadata.Tier, bool) {
	if !hasObjects(led.Key) || led.Key.Erased != 0 {
		return metadata.Tier{}, false
	}
	next := withLogStart(*led.Key, led)
	next.Erased = now.UnixMilli()
	return next, next.OldestStart < next.Start && next.Start < next.OldestEnd
}

// trimIsDue says that the oldest object has had erased records for long enough.
func (c *Copier) trimIsDue(led replication.Led, now time.Time) bool {
	key := led.Key
	return hasObjects(key) && key.Erased != 0 && now.Sub(time.UnixMilli(key.Erased)) >= c.longestWait() &&
		key.Start < key.OldestEnd && !key.Damaged && !c.o.Image().BucketReadOnly()
}

// trim replaces the oldest object of a key with one that lacks the batches below the log start.
func (c *Copier) trim(ctx context.Context, part *partition) (more bool, _ error) {
	done, err := part.startWriting(ctx)
	if err != nil {
		return false, err
	}
	defer done()
	led, leads := part.p.Led()
	if !leads || !c.trimIsDue(led, c.o.Now()) || c.mends(part, led) {
		return false, nil
	}
	seen := withLogStart(*led.Key, led)
	if seen.Start >= seen.OldestEnd {
		return false, nil
	}
	if err := c.o.Bucket.checkUnlessFound(ctx); err != nil {
		return false, err
	}
	stored, err := c.trimOnce(ctx, part, led, &seen)
	lost := object.IsLost(err)
	if lost {
		c.NoteLoss(part.p, seen.OldestEnd)
		if wrong := cmp.Or(object.CheckID(ctx, c.o.Store, c.folder(part.p, &seen)), CheckNewestPoint(ctx, c.o.Store, c.o.Image())); wrong != nil {
			return false, wrong
		}
		c.o.Log.Error().Err(err).Stringer("partition", part.p.TopicPartition()).Msg("erased records may stay in the bucket, because an object is missing or damaged")
	} else if err != nil {
		return false, err
	}
	err = c.alter(ctx, part.p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) {
		if now.Key == nil || now.Key.Object != seen.Object || now.Key.OldestEnd != seen.OldestEnd {
			return metadata.Tier{}, false
		}
		next := raised(*now.Key, now, seen.Start)
		if next.Erased = 0; !lost { // otherwise the wait begins again
			next.OldestStart = seen.Start
		}
		if len(stored) > 0 {
			head := stored[len(stored)-1]
			next.Object, next.OldestEnd, next.Bytes = head.Self().InKey(), stored[0].End, head.ListedBytes()
		}
		return next, true
	})
	if err == nil || superseded(err) {
		part.trimmed = nil
	}
	return false, err
}

// trimmed is what a later attempt can use, if the controller has failed after the uploads of a trim.
type trimmed struct {
	epoch int32
	// The footers replace the objects of a key with this newest object and this start.
	replaces metadata.TierObject
	start    int64
	footers  []*object.Footer
}

// trimOnce is storeTrimmed, unless an earlier attempt has stored the same objects and the bucket still has them.
func (c *Copier) trimOnce(ctx context.Context, part *partition, led replication.Led, key *metadata.Tier) ([]*object.Footer, error) {
	t := part.trimmed
	part.trimmed = nil
	gone := func(f *object.Footer) bool { return c.confirm(ctx, c.folder(part.p, key), f) != nil }
	if t == nil || t.epoch != led.Epoch || t.replaces != key.Object || t.start != key.Start || slices.ContainsFunc(t.footers, gone) {
		footers, err := c.storeTrimmed(ctx, part, led, key)
		if err != nil {
			return nil, err
		}
		t = &trimmed{led.Epoch, key.Object, key.Start, footers}
	}
	part.trimmed = t
	return t.footers, nil
}

// storeTrimmed stores the objects for trim, and returns their footers, the oldest first. It stores nothing if no whole batch lies below
// the key's start.
func (c *Copier) storeTrimmed(ctx context.Context, part *partition, led replication.Led, key *metadata.Tier) (stored []*object.Footer, _ error) {
	chain := c.chainOf(part.p, key)
	path, err := chain.PathToStart(ctx)
	if err != nil || path[0].Start >= key.Start {
		return nil, err
	}
	oldest, err := itemAt(ctx, chain, key.Start)
	if err != nil {
		return nil, err
	}
	for _, old := range path {
		from, to, place := key.Start, oldest.End, object.Place{Name: c.nextName(part, led, key.Series), Arrived: old.Self().Age}
		if len(stored) > 0 {
			last := stored[len(stored)-1]
			if last.End >= old.End {
				continue // an object that was put back has all records of its repair
			}
			from, to, place.Previous = max(old.Start, last.End), old.End, old.Relisted(last)
		}
		f, whole, err := c.readAgain(ctx, chain.Folder, old, from, to, place)
		if err != nil || len(stored) == 0 && f.Self().Bytes == old.Self().Bytes {
			return nil, err
		}
		if err := c.put(ctx, part, chain.Folder, f, remote.Bytes(whole).Paced(func(n int) error { return c.limit.all.Wait(ctx, n) })); err != nil {
			return nil, err
		}
		if err := c.confirm(ctx, chain.Folder, f); err != nil {
			return nil, err
		}
		stored = append(stored, f)
	}
	return stored, nil
}

// readAgain loads the batches of an object that cover the offsets from `from` to `to`, and returns the footer and the bytes of a new
// object with them. The disk may lack these batches, or may have compacted them.
func (c *Copier) readAgain(ctx context.Context, folder string, old *object.Footer, from, to int64, place object.Place) (_ *object.Footer, whole []byte, _ error) {
	b := object.NewBuilder(from, old.EpochAt(from-1))
	whole = make([]byte, 0, old.Self().Size()+object.ChunkBytes/64) // the new footer may have some more entries
	end := from
	for _, chunk := range old.Chunks[old.ChunkAt(from):] {
		if end >= to {
			break
		}
		batches, err := object.ReadChunk(ctx, c.o.Store, folder, old.Self().Name, chunk)
		if err != nil {
			return nil, nil, err
		}
		for batch, err := range protocol.BatchesOrError(batches) {
			if end >= to {
				break
			}
			if err == nil && batch.LastOffset() >= from {
				whole, end, err = append(whole, batch...), batch.LastOffset()+1, b.Add(batch)
			}
			if err != nil {
				return nil, nil, fmt.Errorf("%s%s: %w: %w", folder, old.Self().Name, object.ErrDamaged, err)
			}
		}
	}
	place.Aborted = slices.DeleteFunc(slices.Clone(old.Aborted), func(a object.Aborted) bool { return a.LastOffset < from || a.FirstOffset >= end })
	f, err := b.Finish(place)
	if err != nil {
		return nil, nil, err
	}
	return f, append(whole, f.Encode()...), nil
}
