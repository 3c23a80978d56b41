package backup

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// garbage says what a cleanup deletes (rule T4). Everything that it does not recognize stays.
type garbage struct {
	cluster string
	// base is the metadata of the oldest restore point that stays.
	base *metadata.Image
	// Restore points and bundles go if their numbers are below these, except for those in needed.
	pointsBelow, bundlesBelow int64
	needed                    map[string]bool
	// keys has the folders that may be cleaned up, each with the tier keys that use it. The folder of a deleted topic has no keys.
	keys map[string][]*metadata.Tier
	// oldestKeys has the key in base of each folder whose topic was not deleted.
	oldestKeys map[string]*metadata.Tier
	// completeKeys has the keys of the last complete restore point by folder, if that is older than base.
	completeKeys map[string]metadata.Tier
	// deletedSeries has the highest series of the deleted keys in each folder.
	deletedSeries map[string]int64
	// leaderEpochs has the present leader epoch for the folder of each partition that is only backed up. The objects of a tiered
	// partition may be the last copy of their records.
	leaderEpochs map[string]int32
	// deleted has the tier keys of deleted topics, which go when their folders are empty.
	deleted []metadata.PartitionID
}

// oldestKept returns the index of the oldest restore point within keep of the cluster's newest, or -1 if the newest is not listed. It goes
// by the store's own times. These end at the newest restore point, so it adds the time for which the bucket has been full since.
//
// A time after that of the newest restore point shows that a clock was wrong. Such a restore point stays until a later one has expired.
func oldestKept(s metadata.BackupState, listed []Listed, keep time.Duration) int {
	newest := slices.IndexFunc(listed, func(p Listed) bool { return p.Name == s.Newest })
	if newest < 0 {
		return -1
	}
	keep = max(keep-time.Duration(s.FullMs)*time.Millisecond, 0)
	kept := 0
	for i, p := range listed[:newest] {
		if age := listed[newest].Time.Sub(p.Time); age > keep {
			kept = i + 1
		} else if age >= 0 {
			break
		}
	}
	return kept
}

// mayDelete says whether the cluster may delete anything from the bucket now.
func mayDelete(img *metadata.Image) bool {
	return !img.BucketReadOnly() && !img.DeletionPaused() && !img.Backup().TakeOver
}

// findGarbage decides on a cleanup. All restore points that are kept descend from base, and so need nothing older than base does.
// The exception is an undeleted topic; see spareUndeleted.
//
// After a restore, the cleanup rests until base is a restore point of the restored cluster. An operator may have gone back to before
// a wrong retention.ms, and the restore points of the abandoned past would delete those records a second time.
func findGarbage(base, newest *Point, now *metadata.Image) (g garbage, found bool) {
	if !mayDelete(now) || numberOf(base.Name) < now.Backup().OwnFrom {
		return g, false
	}
	g = garbage{
		cluster: now.ClusterID, base: base.image, pointsBelow: numberOf(base.Name), bundlesBelow: min(base.floor(), newest.floor()),
		needed: map[string]bool{}, keys: map[string][]*metadata.Tier{}, oldestKeys: map[string]*metadata.Tier{}, deletedSeries: map[string]int64{},
		leaderEpochs: map[string]int32{},
	}
	for _, b := range slices.Concat(base.Bundles, newest.Bundles) {
		g.needed[bundlesFolder(g.cluster)+b.name()] = true
	}
	wasDeleted := func(id metadata.PartitionID) bool {
		return base.image.Tier(id.Topic, id.Partition) != nil && base.image.TopicByID(id.Topic) == nil && now.TopicByID(id.Topic) == nil
	}
	for id, key := range base.image.Tiers() {
		folder := object.Folder(g.cluster, key.Folder, id.Partition)
		if g.keys[folder] = nil; !wasDeleted(id) {
			g.oldestKeys[folder] = key
		} else if present := now.Tier(id.Topic, id.Partition); present != nil && present.Folder == key.Folder {
			g.deleted, g.deletedSeries[folder] = append(g.deleted, id), max(g.deletedSeries[folder], key.Series)
		}
	}
	for _, img := range []*metadata.Image{base.image, newest.image, now} {
		for id, key := range img.Tiers() {
			folder := object.Folder(g.cluster, key.Folder, id.Partition)
			if keys, known := g.keys[folder]; known && !wasDeleted(id) {
				g.keys[folder] = append(keys, key)
			}
		}
	}
	for id, key := range now.Tiers() {
		folder, t := object.Folder(g.cluster, key.Folder, id.Partition), now.TopicByID(id.Topic)
		if t == nil || key.Folder != t.ID || int(id.Partition) >= len(t.Partitions) || now.IsShadow(t) {
			continue // a cutover may raise the epoch of a mirror partition as far as a restore does
		}
		if !slices.ContainsFunc(g.keys[folder], (*metadata.Tier).IsTiered) {
			g.leaderEpochs[folder] = t.Partitions[id.Partition].LeaderEpoch
		}
	}
	return g, true
}

// spareUndeleted leaves the folders alone that a topic has taken over since base. The topic began with the key of an older restore
// point, and the restore points since may need all that this key had. A key outlives its topic, so now has all such keys.
func (g *garbage) spareUndeleted(now *metadata.Image) {
	for id, key := range now.Tiers() {
		if g.base.Tier(id.Topic, id.Partition) == nil {
			delete(g.keys, object.Folder(g.cluster, key.Folder, id.Partition))
		}
	}
}

// spareComplete keeps the last complete restore point beyond the keep time, with all records that the cluster still had at base. The records
// and topics that were deleted before base do go: they may have to be erased, and nothing else frees a full bucket for the next complete one.
func (g *garbage) spareComplete(p *Point) {
	g.needed[pointsFolder(g.cluster)+p.Name], g.completeKeys = true, map[string]metadata.Tier{}
	for _, bundle := range p.Bundles {
		g.needed[bundlesFolder(g.cluster)+bundle.name()] = true
	}
	for id, key := range p.image.Tiers() {
		folder := object.Folder(g.cluster, key.Folder, id.Partition)
		if t := g.base.TopicByID(id.Topic); t != nil && disablesCopy(t) && !key.Tiered {
			continue // leaving a topic out frees the bucket as a deletion does
		}
		if later := g.oldestKeys[folder]; later != nil && p.image.TopicByID(id.Topic) != nil {
			g.completeKeys[folder] = metadata.Tier{Series: key.Series, Start: max(key.Start, later.Start), End: key.End}
		}
	}
}

func (g *garbage) inComplete(folder string, name object.Name) bool {
	key := g.completeKeys[folder]
	return name.Series == key.Series && key.Start < name.End && name.End <= key.End
}

// has says whether an object of the bucket is garbage.
func (g *garbage) has(name string) bool {
	folder, file := path.Split(name)
	if folder == pointsFolder(g.cluster) {
		return 0 < numberOf(file) && numberOf(file) < g.pointsBelow && !g.needed[name]
	}
	if point, isBundle := strings.CutPrefix(path.Dir(name), bundlesFolder(g.cluster)); isBundle {
		return 0 < numberOf(point) && numberOf(point) < g.bundlesBelow && !g.needed[name]
	}
	keys, known := g.keys[folder]
	parsed, err := object.ParseName(file)
	if !known || err != nil || g.inComplete(folder, parsed) {
		return false
	}
	epoch, backedUp := g.leaderEpochs[folder]
	if backedUp && metadata.RestoredSince(epoch, parsed.Epoch) {
		return true // a cluster that was restored from this one has written the object, and has lost the bucket again
	}
	// A series above those of the keys is being written, unless a deleted key has come as far, or its leader epoch has ended.
	ended := parsed.Series <= g.deletedSeries[folder] || backedUp && parsed.Epoch < epoch
	abandoned := ended && !slices.ContainsFunc(keys, func(k *metadata.Tier) bool { return k.Series >= parsed.Series })
	return abandoned || !slices.ContainsFunc(keys, parsed.NeededBy)
}

// appendFound appends the names of the garbage among the objects of one folder. Besides what has finds, these are the uploads that had
// not entered the key of base, and the objects that had been replaced by then.
func (g *garbage) appendFound(ctx context.Context, store remote.Store, names []string, objects []remote.Object) ([]string, error) {
	folder, _ := path.Split(objects[0].Name)
	listing := object.Listing{}
	for _, o := range objects {
		if g.has(o.Name) {
			names = append(names, o.Name)
		} else {
			listing.Add(o)
		}
	}
	key := g.oldestKeys[folder]
	if _, cleaned := g.keys[folder]; key == nil || !cleaned {
		return names, nil
	}
	leftover, err := object.Chain{Store: store, Folder: folder, Key: key}.Leftovers(ctx, listing, g.keys[folder]...)
	for _, name := range listing.NewestFirst() {
		if leftover[name] && !g.inComplete(folder, name) {
			names = append(names, folder+name.String())
		}
	}
	return names, err
}

// lookForGarbage reads what findGarbage needs. listed has all restore points.
func lookForGarbage(ctx context.Context, store remote.Store, img *metadata.Image, listed []Listed, keep time.Duration) (g garbage, found bool, _ error) {
	kept := oldestKept(img.Backup(), listed, keep)
	if kept < 0 || !mayDelete(img) {
		return g, false, nil
	}
	base, found, err := readBase(ctx, store, img, listed[kept:])
	if !found {
		return g, false, err
	}
	newest, err := readPoint(ctx, store, img.ClusterID, img.Backup().Newest)
	if err != nil {
		return g, false, err
	}
	g, found = findGarbage(base, newest, img)
	if name := img.Backup().Complete; found && name != "" && name < base.Name {
		if complete, err := readPoint(ctx, store, img.ClusterID, name); err == nil {
			g.spareComplete(complete)
		} else if !isUnusable(err) {
			return g, false, err
		}
	}
	return g, found, nil
}

// readBase returns a restore point from which all kept ones descend. That is the predecessor of the oldest, whose coordinator may have
// died before it noted the restore point as written. If the predecessor is gone, the oldest serves if it is known to have been noted.
func readBase(ctx context.Context, store remote.Store, img *metadata.Image, kept []Listed) (_ *Point, found bool, _ error) {
	oldest, err := readPoint(ctx, store, img.ClusterID, kept[0].Name)
	if err != nil || oldest.Previous == "" {
		return nil, false, err
	}
	if base, err := readPoint(ctx, store, img.ClusterID, oldest.Previous); !errors.Is(err, remote.ErrNotFound) {
		return base, err == nil, err
	}
	if oldest.Name == img.Backup().Newest {
		return oldest, true, nil
	}
	next, err := readPoint(ctx, store, img.ClusterID, kept[1].Name)
	return oldest, err == nil && next.Previous == oldest.Name, err
}
