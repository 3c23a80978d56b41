package tier

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// mend is for a tiered log that begins above the end of its key. That happens when the metadata was restored from a backup and the
// disks have survived: the records in between are in objects that the key does not know. mend looks for the newest object that the
// log continues. If there is none, the records in between are lost, and the log starts where the disk does.
func (c *Copier) mend(ctx context.Context, p *replication.Partition, led replication.Led) error {
	if err := c.o.Bucket.Check(ctx); err != nil {
		return err
	}
	seen, folder := *led.Key, c.folder(p, led.Key)
	sizes := map[object.Name]int64{}
	var candidates []object.Name
	for o, err := range remote.All(ctx, c.o.Store, folder, "") {
		if err != nil {
			return err
		}
		if name, err := object.ParseName(strings.TrimPrefix(o.Name, folder)); err == nil && name.NeededBy(&seen) {
			if sizes[name] = o.Size; name.End >= led.Start && name.End <= led.Log.LogEndOffset() {
				candidates = append(candidates, name)
			}
		}
	}
	slices.SortFunc(candidates, func(a, b object.Name) int {
		return cmp.Or(cmp.Compare(b.Series, a.Series), cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(b.End, a.End))
	})
	next := raised(seen, led, led.Start)
	for _, name := range candidates {
		found, err := c.keyEndingWith(ctx, folder, seen, name, sizes)
		if err != nil && !lostObject(err) {
			return err
		}
		if err == nil && found.ContinuedBy(led.Log.LogEndOffset(), led.Log.ClosestEpochAt(found.End-1, found.Epoch)) {
			next = found
			break
		}
	}
	err := c.alter(ctx, p, led.Epoch, func(now replication.Led) (metadata.Tier, bool) { return next, now.Key != nil && *now.Key == seen })
	if err != nil {
		return err
	}
	level := zerolog.WarnLevel
	if !hasObjects(&next) && !led.Mirror {
		level = zerolog.ErrorLevel
	}
	c.o.Log.WithLevel(level).Stringer("partition", p.TopicPartition()).Int64("old_start", seen.Start).Int64("old_end", seen.End).
		Int64("start", next.Start).Int64("end", next.End).
		Msg("the log began above the end of its tier key; the key now has the objects that were found in the bucket")
	return nil
}

// keyEndingWith returns the key that has an object, and the objects before it as far back as none is missing.
func (c *Copier) keyEndingWith(ctx context.Context, folder string, seen metadata.Tier, last object.Name, sizes map[object.Name]int64) (metadata.Tier, error) {
	head, err := object.ReadRef(ctx, c.o.Store, folder, last, sizes[last])
	if err != nil {
		return seen, err
	}
	empty := metadata.Tier{Folder: seen.Folder, Series: last.Series, Began: seen.Began, Tiered: true}
	key := empty
	for e, err := range object.Walk(ctx, object.FootersIn(c.o.Store, folder), head, func(e object.Entry) bool { return sizes[e.Name] == e.Size() }) {
		if err != nil {
			return seen, err
		}
		if !hasObjects(&key) || key.End != e.Start {
			key = empty
			key.Start, key.End = e.Start, e.Start
		}
		key, _ = extended(key, key.Object, e)
	}
	if key.Series == seen.Series {
		key.Start = max(key.Start, seen.Start)
	}
	return key, nil
}
