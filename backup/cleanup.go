package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"path"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	// cleanupInterval is the time between two cleanups, unless remote.storage.keep.ms is short.
	cleanupInterval = 6 * time.Hour
	// firstCleanupPause is the pause after a cleanup or a verification that failed. It doubles up to the time between two cleanups.
	firstCleanupPause = 10 * time.Second
)

// cleanUp looks after the bucket from time to time, and when an operator asks. Each round follows an attempt to write a restore point,
// which need not have succeeded: a full bucket takes no restore point until it is cleaned up.
func (t *term) cleanUp(ctx context.Context) {
	afterFailure := backoff.Backoff{First: firstCleanupPause, Longest: cleanupInterval}
	for pause := time.Duration(0); sleepUnless(ctx, pause, t.verifyNow); {
		for range len(t.attempted) + 1 { // a value that waits is from before the pause
			select {
			case <-t.attempted:
			case <-ctx.Done():
				return
			}
		}
		if pause = t.cleanupInterval(); t.lookAfterBucket(ctx, t.keep()) {
			afterFailure.Reset()
		} else {
			pause = min(pause, afterFailure.Next())
		}
	}
}

func (t *term) cleanupInterval() time.Duration {
	return min(cleanupInterval, t.keep()/4)
}

// lookAfterBucket cleans the bucket up, measures it, and verifies it. A step that fails does not keep the next step from running.
func (t *term) lookAfterBucket(ctx context.Context, keep time.Duration) (succeeded bool) {
	deleted, cleanupErr := t.cleanUpOnce(ctx, keep)
	if cleanupErr != nil && ctx.Err() == nil {
		if !errors.Is(cleanupErr, errNotDeleted) {
			t.deletes.failedCleanup()
		}
		t.o.Log.Warn().Err(cleanupErr).Int("deleted_objects", deleted).Msg("the cleanup of the bucket failed")
	} else if deleted > 0 {
		t.o.Log.Info().Int("deleted_objects", deleted).Msg("cleaned up the bucket")
	}
	err := errors.Join(t.inspectBucket(ctx), t.verifyKeys(ctx))
	if err != nil && ctx.Err() == nil {
		t.o.Log.Warn().Err(err).Msg("cannot check whether the bucket has lost objects")
	}
	return cleanupErr == nil && err == nil
}

// listOwnPoints lists all restore points. It fails if another cluster has written one since this cluster's newest.
func (t *term) listOwnPoints(ctx context.Context, cluster string) ([]Listed, error) {
	listed, err := listPoints(ctx, t.o.Bucket, cluster, 0)
	if err != nil {
		return nil, err
	}
	s, err := readState(ctx, t.o.Metadata) // read last, so that it has noted all restore points that this cluster has written
	if other := otherClustersPoint(s, listed); err == nil && other != "" {
		err = fmt.Errorf("%w: it wrote the restore point %s", errOtherCluster, other)
	}
	return listed, err
}

func (t *term) cleanUpOnce(ctx context.Context, keep time.Duration) (deleted int, _ error) {
	img := t.o.Cluster.Image()
	if img.BucketReadOnly() || img.Backup().TakeOver {
		return 0, nil
	}
	listed, err := t.listOwnPoints(ctx, img.ClusterID)
	if err == nil {
		err = t.adoptAbandoned(ctx, img, listed)
	}
	if err != nil {
		return 0, err
	}
	g, found, err := lookForGarbage(ctx, t.o.Bucket, img, listed, keep)
	if !found {
		return 0, err
	}
	// Restore points go first, so that none lacks objects (spareComplete has the exception). No undelete can begin with a restore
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
		count, err := t.deleteIn(ctx, folders, &g, img)
		if deleted += count; errors.Is(err, errMayNotDelete) {
			return deleted, nil
		} else if err != nil {
			return deleted, err
		}
	}
	if len(g.deleted) == 0 {
		return deleted, nil
	}
	return deleted, t.o.Cluster.DropTiers(ctx, g.deleted)
}

var (
	errMayNotDelete = errors.New("the cluster may no longer delete from the bucket")
	errNotDeleted   = errors.New("some objects were not deleted")
)

// deleteIn deletes the garbage below some prefixes, for as long as the cluster may. img is the metadata with which the cleanup began. An
// object that cannot be deleted does not keep the others from being deleted.
func (t *term) deleteIn(ctx context.Context, prefixes []string, g *garbage, img *metadata.Image) (deleted int, _ error) {
	d := &deletion{term: t, began: img, topics: foldersOf(img)}
	var readErr error
	searches := overlap.NewWindow(ctx, semaphore.NewWeighted(readers-1), func(found foundGarbage) error {
		d.waiting, readErr = append(d.waiting, found.names...), cmp.Or(readErr, found.err)
		if len(d.waiting) < remote.MaxList {
			return nil
		}
		return d.flush(ctx)
	})
	defer searches.Close()
	for _, prefix := range prefixes {
		for objects, listErr := range byFolder(ctx, t.o.Bucket, prefix) {
			err := searches.Start(1, func(ctx context.Context) (found foundGarbage) {
				if found.err = listErr; listErr == nil {
					found.names, found.err = g.appendFound(ctx, t.o.Bucket, nil, objects)
				}
				return found
			})
			if err != nil {
				return int(d.deleted.Load()), err
			}
		}
	}
	err := searches.Finish()
	if err != nil {
		return int(d.deleted.Load()), err
	}
	err = d.flush(ctx)
	if failure := d.failure.Load(); err == nil && failure != nil {
		err = *failure
	}
	return int(d.deleted.Load()), errors.Join(err, readErr)
}

// foundGarbage is the result of searching one folder.
type foundGarbage struct {
	names []string
	err   error
}

// byFolder lists the objects below a prefix, those of one folder at a time. An error is the last item.
func byFolder(ctx context.Context, store remote.Store, prefix string) iter.Seq2[[]remote.Object, error] {
	return func(yield func([]remote.Object, error) bool) {
		var objects []remote.Object
		for o, err := range remote.All(ctx, store, prefix, "") {
			if err != nil {
				yield(nil, err)
				return
			}
			if len(objects) > 0 && path.Dir(o.Name) != path.Dir(objects[0].Name) {
				if !yield(objects, nil) {
					return
				}
				objects = nil
			}
			objects = append(objects, o)
		}
		if len(objects) > 0 {
			yield(objects, nil)
		}
	}
}

// deletion deletes objects, several at a time.
type deletion struct {
	*term
	began   *metadata.Image
	topics  topicFolders
	waiting []string
	deleted atomic.Int64
	// failure is the last error of a request.
	failure atomic.Pointer[error]
}

// flush deletes the objects that wait. It fails if the cluster may no longer delete, or if the whole bucket fails.
func (d *deletion) flush(ctx context.Context) error {
	defer func() { d.waiting = d.waiting[:0] }()
	return overlap.UntilError(ctx, readers, d.waiting, func(ctx context.Context, name string) error {
		if now := d.o.Cluster.Image(); !mayDelete(now) || now.Backup().OwnFrom != d.began.Backup().OwnFrom {
			return errMayNotDelete
		}
		err := d.o.Bucket.Delete(ctx, name)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if d.deletes.request(d.topics, name, err); err == nil {
			d.deleted.Add(1)
			return nil
		}
		if err = fmt.Errorf("%w: %w", errNotDeleted, err); d.o.Verify(ctx) != nil {
			return err
		}
		d.failure.Store(&err)
		return nil
	})
}

// deleteExpiredPoint deletes the oldest restore point if it has expired, so that a new one fits into a full bucket. Only new restore
// points let the cleanup free more: it spares what the newest one needs, and after a restore it waits for the cluster's own.
func (t *term) deleteExpiredPoint(ctx context.Context) (freed bool) {
	img := t.o.Cluster.Image()
	listed, err := listPoints(ctx, t.o.Bucket, img.ClusterID, 0)
	listed = listed[:max(oldestKept(img.Backup(), listed, t.keep()), 0)]
	if listed = slices.DeleteFunc(listed, func(p Listed) bool { return p.Name == img.Backup().Complete }); err != nil || len(listed) == 0 {
		return false // the caller reports that the bucket is full
	}
	if waits, err := t.waitsForUndelete(ctx, numberOf(listed[0].Name)+1); waits || err != nil {
		return false
	}
	d := &deletion{term: t, began: img, waiting: []string{pointsFolder(img.ClusterID) + listed[0].Name}}
	return d.flush(ctx) == nil && d.deleted.Load() > 0
}

// waitsForUndelete says whether a broker is building a topic from a restore point with a lower number than below. A fenced broker may
// never return, so it is not asked; see Service.checkPointKept.
func (t *term) waitsForUndelete(ctx context.Context, below int64) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var waits atomic.Bool
	err := overlap.UntilError(ctx, readers, t.o.Cluster.Image().Brokers(), func(ctx context.Context, b *metadata.Broker) error {
		if b.Fenced {
			return nil
		}
		done, err := undeleteCall.Ask(ctx, t.o.Calls, b.ID, buildRequest{DoneBelow: below})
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
