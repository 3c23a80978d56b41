package tier

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
)

func hasObjects(key *metadata.Tier) bool { return key != nil && key.Start < key.End }

// newSeries returns a key without objects at offset 0, in a series above all that the partition has had. The metadata's revision
// makes the number unique also among the series that were begun and given up.
func (c *Copier) newSeries(p *replication.Partition, led replication.Led) metadata.Tier {
	key := metadata.Tier{Folder: p.TopicID(), Series: c.o.Image().Revision, Epoch: -1, Began: c.o.Now().UnixMilli()}
	if led.Key != nil {
		key.Folder, key.Series = led.Key.Folder, max(key.Series, led.Key.Series+1)
	}
	return key
}

// raised returns the key with a start of at least start. If no object is left, the next object begins at start.
func raised(key metadata.Tier, led replication.Led, start int64) metadata.Tier {
	if start <= key.Start {
		return key
	}
	if key.Start = start; start >= key.End {
		if start > key.End {
			key.Epoch = certainEpochAt(led.Log, start-1)
		}
		return withoutObjects(key, start)
	}
	return key
}

// withoutObjects returns a key of the same series that begins and ends at an offset.
func withoutObjects(key metadata.Tier, offset int64) metadata.Tier {
	return metadata.Tier{
		Folder: key.Folder, Series: key.Series, Start: offset, End: offset, Epoch: key.Epoch, Began: key.Began, Tiered: key.Tiered,
		Compacted: key.Compacted, UntieredEnd: key.UntieredEnd, Revision: key.Revision,
	}
}

// withLogStart returns the key with the start of its log, which the key of a backup follows.
func withLogStart(key metadata.Tier, led replication.Led) metadata.Tier {
	if key.Tiered {
		return key
	}
	return raised(key, led, led.Start)
}

// certainEpochAt returns the leader epoch of an offset, or -1 if the log has a gap there in which other replicas may know better.
func certainEpochAt(log *storage.Log, offset int64) int32 {
	if epoch := log.EpochAt(offset); epoch == log.ClosestEpochAt(offset, math.MaxInt32) {
		return epoch
	}
	return -1
}

// extended returns the key with one more object. It reports false if the object, which followed previous, no longer continues the
// key. The key's start may have risen into the object during the upload.
func extended(key metadata.Tier, previous metadata.TierObject, e object.Entry) (metadata.Tier, bool) {
	if key.Series != e.Name.Series || e.Name.End <= key.End || key.End < e.Start || hasObjects(&key) && key.Object != previous {
		return key, false
	}
	return with(key, e), true
}

// with returns the key with one more object, or one more lost range.
func with(key metadata.Tier, e object.Entry) metadata.Tier {
	if !hasObjects(&key) {
		key.OldestStart, key.OldestEnd, key.Oldest = e.Start, e.Name.End, e.Age
	}
	key.MaxTimestamp = max(key.TimestampBound(), e.MaxTimestamp, 1)
	key.Object, key.End, key.Epoch = e.InKey(), e.Name.End, e.LastEpoch
	key.Bytes, key.Newest = key.Bytes+e.AllBytes, max(key.Newest, e.Age)
	return key
}

// rangeOf returns the entry of an item for the offsets that the item has in its chain.
func rangeOf(item object.Item) object.Entry {
	item.Name.End = item.End
	return item.Entry
}

// oldestStart returns the OldestStart for the oldest item of a key. An object may begin below its item, if the item is only a part
// of the object or if the object is lost.
func oldestStart(key *metadata.Tier, item object.Item) int64 {
	if item.AllBytes < item.Bytes || item.Lost != nil && item.Start <= key.Start {
		return min(item.Start, key.OldestStart)
	}
	return item.Start
}

// oldestAge returns the Oldest for the oldest item of a key. The age of a lost range is only an upper bound, and retention must go on
// looking for older objects that were put back.
func oldestAge(key *metadata.Tier, item object.Item) int64 {
	if item.Lost != nil {
		return min(item.Age, key.Oldest)
	}
	return item.Age
}

// nextName returns the name for the next object of a series, without its End. The caller has called startWriting.
func (c *Copier) nextName(part *partition, led replication.Led, series int64) object.Name {
	const randomBits = 20
	after := max(part.lastNumber, uint64(c.o.Now().UnixMilli())<<randomBits)
	if head, has := object.Head(led.Key); has && head.Name.Epoch == led.Epoch {
		after = max(after, head.Name.Random) // the clock may have gone back
	}
	part.lastNumber = after + 1 + rand.Uint64N(1<<randomBits)
	return object.Name{Series: series, Epoch: led.Epoch, Random: part.lastNumber}
}

// desiredKey returns the tier key that a partition should have, as far as that does not depend on the bucket. periodic says
// that retention is checked too.
func (c *Copier) desiredKey(p *replication.Partition, led replication.Led, periodic bool, now time.Time) (next metadata.Tier, changed bool, err error) {
	switch r, key := led.Log.Config().Remote, led.Key; {
	case r.Tiered:
		next, err = c.desiredTieredKey(p, led, periodic, now)
	case key == nil:
		return next, false, nil
	case !r.BackedUp && (key.End > 0 || key.Tiered):
		next = c.newSeries(p, led) // the cleanup deletes the objects of the earlier series
	case key.Tiered:
		next = raised(*key, led, led.Start) // tiering was switched off, and what the disk lacks is deleted
		next.Tiered, next.Damaged, next.ReadBack, next.LostStart, next.LostEnd = false, false, false, 0, 0
	case hasObjects(key) && led.Start >= key.OldestEnd:
		next = raised(*key, led, led.Start) // a backup follows the log's own retention, an object at a time
	default:
		return *key, false, nil
	}
	return next, err == nil && (led.Key == nil || next != *led.Key), err
}

func (c *Copier) desiredTieredKey(p *replication.Partition, led replication.Led, periodic bool, now time.Time) (metadata.Tier, error) {
	var next metadata.Tier
	switch key, continues := led.Key, led.ContinuesTier(); {
	case !key.IsTiered() && (!hasObjects(key) || key.Compacted || !continues):
		next = raised(c.newSeries(p, led), led, led.Start)
	case !key.Tiered:
		next = raised(*key, led, led.Start) // the objects of the backup become part of the log
	case led.Mirror && !continues:
		return c.restartMirror(p, led)
	case led.GapHasExpired():
		next = raised(*key, led, led.Start) // the log itself proves expiredBeforeTiering, so no listing is needed
	default:
		next = *key
	}
	if next.Tiered = true; !led.Key.IsTiered() {
		next.UntieredEnd = led.Log.LogEndOffset()
	}
	next = raised(next, led, min(led.WantedStart, led.Log.HighWatermark()))
	if !periodic || !led.Key.IsTiered() {
		return next, nil
	}
	start, err := expiredWithoutList(led, now)
	return raised(next, led, start), err
}

// restartMirror answers a source that has taken back records which the bucket has, as after an unclean election there. The
// partition is copied again, from the source if the disk lacks its beginning.
func (c *Copier) restartMirror(p *replication.Partition, led replication.Led) (metadata.Tier, error) {
	c.o.Log.Warn().Stringer("partition", p.TopicPartition()).Int64("bucket_end", led.Key.End).
		Msg("the source has truncated records that are in the bucket: the partition is copied again")
	next := c.newSeries(p, led)
	next.Tiered = true
	if led.Start <= led.Key.Start || led.CutTo == 0 {
		return raised(next, led, led.Start), nil
	}
	return next, p.CopyFromSourceAgain(led.Epoch)
}
