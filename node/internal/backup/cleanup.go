package backup

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/rpc"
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
	// base is the metadata of the oldest restore point that stays.
	base *metadata.Image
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

// spareUndeleted leaves the folders alone that a topic has taken over since base. The topic began with the key of an older restore
// point, and the restore points since may need all that this key had. A key outlives its topic, so now has all such keys.
func (g *garbage) spareUndeleted(now *metadata.Image) {
	for id, key := range now.Tiers() {
		if g.base.Tier(id.Topic, id.Partition) == nil {
			delete(g.keys, object.Folder(g.cluster, key.Folder, id.Partition))
		}
	}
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
	for pause := time.Duration(0); backoff.Sleep(ctx, pause) == nil; pause = min(cleanupInterval, keep/4) {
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
	// Restore points go first, so that every restore point in the bucket is complete at any time. No undelete can begin with a restore
	// point that is gone, so the second check finds all undeletes that need the other objects, unless their topics exist by now.
	for _, folders := range [][]string{{pointsFolder(g.cluster)}, {bundlesFolder(g.cluster), object.Topics(g.cluster)}} {
		if waits, err := t.waitsForUndelete(ctx, g.pointsBelow); waits || err != nil {
			return deleted, err
		}
		now, err := retry.LoadImage(ctx, t.o.Metadata) // this broker's image may lack a topic that was just undeleted
		if err != nil {
			return deleted, err
		}
		g.spareUndeleted(now)
		count, finished, err := t.deleteIn(ctx, folders, &g, img)
		if deleted += count; !finished {
			return deleted, err
		}
	}
	if len(g.deleted) == 0 {
		return deleted, nil
	}
	return deleted, t.o.Cluster.DropTiers(ctx, g.deleted)
}

// deleteIn deletes the garbage in some folders, for as long as the cluster may. img is the metadata with which the cleanup began.
func (t *term) deleteIn(ctx context.Context, folders []string, g *garbage, img *metadata.Image) (deleted int, finished bool, _ error) {
	topics := foldersOf(img)
	for _, folder := range folders {
		for o, err := range remote.All(ctx, t.o.Bucket, folder, "") {
			if err != nil {
				return deleted, false, err
			}
			if !g.has(o.Name) {
				continue
			}
			if now := t.o.Cluster.Image(); !mayDelete(now) || now.Backup().OwnFrom != img.Backup().OwnFrom {
				return deleted, false, nil
			}
			err = t.o.Bucket.Delete(ctx, o.Name)
			if t.deletes.request(topics, o.Name, err); err != nil {
				return deleted, false, err
			}
			deleted++
		}
	}
	return deleted, true, nil
}

// waitsForUndelete says whether a broker is building a topic from a restore point with a lower number than below. A fenced broker may
// never return, so it is not asked; see Service.checkPointKept.
func (t *term) waitsForUndelete(ctx context.Context, below int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var waits atomic.Bool
	err := inParallel(ctx, t.o.Cluster.Image().Brokers(), func(ctx context.Context, b *metadata.Broker) error {
		if b.Fenced {
			return nil
		}
		done, err := undeleteCall.Ask(ctx, t.o.Calls, b.ID, buildQuestion{DoneBelow: below})
		if errors.Is(err, rpc.ErrUnknownCall) {
			return nil // a broker without a bucket builds nothing
		}
		if err == nil && !done {
			waits.Store(true)
		}
		return rpc.FromBroker(b.ID, err)
	})
	if waits.Load() {
		t.o.Log.Info().Msg("the cleanup of the bucket is put off, because a topic is being undeleted from a restore point that has expired")
	}
	return waits.Load(), err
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
