package backup

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/retry"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// cleanupInterval is the time between two cleanups, unless remote.storage.keep.ms is short.
const cleanupInterval = 6 * time.Hour

// garbage says what a cleanup deletes (rule T4). Everything that it does not recognize stays.
type garbage struct {
	cluster string
	// Restore points and bundles go if their numbers are below these, except for the bundles in needed.
	pointsBelow, bundlesBelow int64
	needed                    map[string]bool
	// keys has the folders that may be cleaned up, each with the tier keys that use it. The folder of a deleted topic has no keys.
	keys map[string][]*metadata.Tier
	// deleted has the tier keys of deleted topics, which go when their folders are empty.
	deleted []metadata.PartitionID
}

// oldestKept returns the oldest restore point within keep of the cluster's newest, by the store's own times.
func oldestKept(s metadata.BackupState, listed []Listed, keep time.Duration) (name string, found bool) {
	newest := slices.IndexFunc(listed, func(p Listed) bool { return p.Name == s.Newest })
	if newest < 0 {
		return "", false
	}
	return listed[slices.IndexFunc(listed, func(p Listed) bool { return listed[newest].Time.Sub(p.Time) <= keep })].Name, true
}

// mayDelete says whether the cluster may delete anything from the bucket now.
func mayDelete(img *metadata.Image) bool {
	return !img.BucketReadOnly() && !img.DeletionPaused() && !img.Backup().TakeOver
}

// findGarbage decides on a cleanup. All restore points that are kept descend from base, and so need nothing older than base does.
//
// After a restore, the cleanup rests until base is a restore point of the restored cluster. An operator may have gone back to before
// a wrong retention.ms, and the restore points of the abandoned past would delete those records a second time.
func findGarbage(base, newest *Point, now *metadata.Image) (g garbage, found bool) {
	if !mayDelete(now) || numberOf(base.Name) < now.Backup().OwnFrom {
		return g, false
	}
	g = garbage{
		cluster: now.ClusterID, pointsBelow: numberOf(base.Name), bundlesBelow: min(base.floor(), newest.floor()),
		needed: map[string]bool{}, keys: map[string][]*metadata.Tier{},
	}
	for _, b := range slices.Concat(base.Bundles, newest.Bundles) {
		g.needed[bundlesFolder(g.cluster)+b.name()] = true
	}
	wasDeleted := func(id metadata.PartitionID) bool {
		return base.image.Tier(id.Topic, id.Partition) != nil && base.image.TopicByID(id.Topic) == nil && now.TopicByID(id.Topic) == nil
	}
	for id, key := range base.image.Tiers() {
		g.keys[object.Folder(g.cluster, key.Folder, id.Partition)] = nil
		if wasDeleted(id) && now.Tier(id.Topic, id.Partition) != nil {
			g.deleted = append(g.deleted, id)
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
	return g, true
}

// has says whether an object of the bucket is garbage.
func (g *garbage) has(name string) bool {
	folder, file := path.Split(name)
	if folder == pointsFolder(g.cluster) {
		return 0 < numberOf(file) && numberOf(file) < g.pointsBelow
	}
	if point, isBundle := strings.CutPrefix(path.Dir(name), bundlesFolder(g.cluster)); isBundle {
		return 0 < numberOf(point) && numberOf(point) < g.bundlesBelow && !g.needed[name]
	}
	keys, known := g.keys[folder]
	parsed, err := object.ParseName(file)
	return known && err == nil && !slices.ContainsFunc(keys, parsed.NeededBy)
}

// cleanUp runs a cleanup and verifies the tier keys from time to time. Each follows a restore point, which has just checked for another cluster.
func (t *term) cleanUp(ctx context.Context) {
	keep := t.o.Config.Duration("remote.storage.keep.ms")
	for pause := time.Duration(0); retry.Sleep(ctx, pause) == nil; pause = min(cleanupInterval, keep/4) {
		for range len(t.written) + 1 { // a value that waits is from before the pause
			select {
			case <-t.written:
			case <-ctx.Done():
				return
			}
		}
		deleted, err := t.cleanUpOnce(ctx, keep)
		if err != nil && ctx.Err() == nil {
			t.deletes.failedCleanup()
			t.o.Log.Warn().Err(err).Int("deleted_objects", deleted).Msg("the cleanup of the bucket failed")
		} else if deleted > 0 {
			t.o.Log.Info().Int("deleted_objects", deleted).Msg("cleaned up the bucket")
		}
		if err := t.verifyKeys(ctx); err != nil && ctx.Err() == nil {
			t.o.Log.Warn().Err(err).Msg("cannot check whether the bucket has lost objects")
		}
	}
}

func (t *term) cleanUpOnce(ctx context.Context, keep time.Duration) (deleted int, _ error) {
	img := t.o.Cluster.Image()
	g, found, err := lookForGarbage(ctx, t.o.Bucket, img, keep)
	if !found {
		return 0, err
	}
	folders := foldersOf(img)
	// Restore points go first, so that every restore point in the bucket is complete at any time.
	for _, folder := range []string{pointsFolder(g.cluster), bundlesFolder(g.cluster), object.Topics(g.cluster)} {
		for o, err := range remote.All(ctx, t.o.Bucket, folder, "") {
			if err != nil {
				return deleted, err
			}
			if !g.has(o.Name) {
				continue
			}
			if now := t.o.Cluster.Image(); !mayDelete(now) || now.Backup().OwnFrom != img.Backup().OwnFrom {
				return deleted, nil
			}
			err = t.o.Bucket.Delete(ctx, o.Name)
			if t.deletes.request(folders, o.Name, err); err != nil {
				return deleted, err
			}
			deleted++
		}
	}
	if len(g.deleted) == 0 {
		return deleted, nil
	}
	return deleted, t.o.Cluster.DropTiers(ctx, g.deleted)
}

// lookForGarbage reads what findGarbage needs.
func lookForGarbage(ctx context.Context, store remote.Store, img *metadata.Image, keep time.Duration) (g garbage, found bool, _ error) {
	if !mayDelete(img) {
		return g, false, nil
	}
	listed, err := listPoints(ctx, store, img.ClusterID, 0)
	name, kept := oldestKept(img.Backup(), listed, keep)
	if !kept {
		return g, false, err
	}
	oldest, err := readPoint(ctx, store, img.ClusterID, name)
	if err != nil || oldest.Previous == "" {
		return g, false, err
	}
	// The coordinator of the oldest restore point may have died before it noted the point as written. The later restore points then
	// descend from its predecessor.
	base, err := readPoint(ctx, store, img.ClusterID, oldest.Previous)
	if errors.Is(err, remote.ErrNotFound) {
		return g, false, nil // the last cleanup has come as far
	} else if err != nil {
		return g, false, err
	}
	newest, err := readPoint(ctx, store, img.ClusterID, img.Backup().Newest)
	if err != nil {
		return g, false, err
	}
	g, found = findGarbage(base, newest, img)
	return g, found, nil
}
