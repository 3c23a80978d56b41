package tier

import (
	"context"
	"math"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
)

// Total retention of a tiered partition raises the start of its key. The log's size is the bytes in the bucket plus the bytes on disk
// above the key's end: records that are in both places count once.

// limits is the total retention of a partition at one moment.
type limits struct {
	// An object expires if its age is below before.
	before int64
	// allBytes is retention.bytes, and bucketBytes is how much of that the disk leaves for the bucket.
	allBytes, bucketBytes int64
}

// keep says whether the oldest object stays, if all objects have so many bytes.
func (l limits) keep(oldest object.Entry, bytes int64) bool {
	return oldest.Age >= l.before && bytes-oldest.AllBytes < l.bucketBytes
}

// limitsOf returns limits that nothing reaches unless the partition is tiered. A backup follows the retention of its log.
func limitsOf(led replication.Led, now time.Time) (limits, error) {
	l, cfg := limits{before: math.MinInt64, allBytes: math.MaxInt64, bucketBytes: math.MaxInt64}, led.Log.Config()
	if !cfg.Delete || !cfg.Remote.Tiered || !led.Key.IsTiered() {
		return l, nil
	}
	if cfg.RetentionMs >= 0 {
		l.before = now.UnixMilli() - cfg.RetentionMs
	}
	if cfg.RetentionBytes < 0 {
		return l, nil
	}
	onlyOnDisk, err := led.Log.BytesFrom(led.Key.End)
	l.allBytes, l.bucketBytes = cfg.RetentionBytes, cfg.RetentionBytes-onlyOnDisk
	return l, err
}

// expiredWithoutList returns the start that retention gives a tiered log if all of its objects have expired, and otherwise 0. The key
// alone tells that, so retention also frees the disk while the bucket is down.
func expiredWithoutList(led replication.Led, now time.Time) (int64, error) {
	l, err := limitsOf(led, now)
	if err != nil || hasObjects(led.Key) && led.Key.Newest >= l.before && l.bucketBytes > 0 {
		return 0, err
	}
	start, err := led.Log.ExpiredBelow(now)
	if start <= led.Start {
		start = 0 // a log that starts above the key's end is not a case of retention; see mend
	}
	return max(start, led.Key.End), err
}

// mayExpire says whether reading the list of objects is worth its requests.
func mayExpire(led replication.Led, now time.Time) bool {
	l, err := limitsOf(led, now)
	return err != nil || led.Key.Oldest < l.before || led.Key.Bytes > l.bucketBytes
}

// expire raises the start of a key past the objects that have expired, and counts the rest.
func (c *Copier) expire(ctx context.Context, part *partition) (more bool, err error) {
	led, leads := part.p.Led()
	if _, has := object.Head(led.Key); !leads || !has {
		return false, nil
	}
	began := c.o.Now()
	l, err := limitsOf(led, began)
	if err != nil {
		return false, err
	}
	// A partition that has reached retention.bytes always exceeds it by a part of its oldest object, whose size the key lacks.
	seen, known := *led.Key, part.oldest
	if known.Name.Series == seen.Series && known.Name.End == seen.OldestEnd && seen.Start < seen.OldestEnd && l.keep(known, seen.Bytes) {
		return false, nil
	}
	chain := c.chainOf(part.p, &seen)
	bytes, err := chain.BytesAbove(ctx, seen.Start)
	if err != nil {
		return false, err
	}
	start, oldest := seen.Start, object.Item{}
	for item, err := range chain.Walk(ctx, object.Above(seen.Start)) {
		if err != nil {
			return false, err
		}
		if object.IsLost(item.Lost) && item.End > seen.LostEnd {
			c.NoteLoss(part.p, item.End)
		}
		if l.keep(item.Entry, bytes) {
			oldest, part.oldest = item, rangeOf(item)
			break
		}
		start, bytes = item.End, bytes-item.AllBytes
	}
	if ms := led.Log.Config().RetentionMs; oldest.Lost != nil && ms >= 0 {
		// Objects that are put back may be older, so the list is read again after a part of retention.ms.
		part.oldest.Age = min(oldest.Age, l.before+ms/spansPerRetention)
	}
	if start == seen.Start && oldest.End == seen.OldestEnd {
		return false, nil
	}
	return false, c.alter(ctx, part.p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) {
		if now.Key == nil || now.Key.Series != seen.Series || now.Key.Start != seen.Start || now.Key.OldestEnd != seen.OldestEnd ||
			now.Key.OldestStart != seen.OldestStart || seen.Damaged && !now.Key.Damaged {
			return metadata.Tier{}, false
		}
		// The bucket may have been slow, and an operator may have raised the limits meanwhile.
		if present, err := limitsOf(now, began); err != nil || present.before < l.before || present.allBytes > l.allBytes {
			return metadata.Tier{}, false
		}
		next := *now.Key
		next.Bytes = max(next.Bytes+bytes-seen.Bytes, 0) // it may have got more objects since
		if oldest.End != 0 {
			next.OldestStart, next.OldestEnd, next.Oldest, next.Erased = oldestStart(&seen, oldest), oldest.End, oldestAge(&seen, oldest), 0
		}
		return raised(next, now, start), true
	})
}
