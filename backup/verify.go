package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A restore point names the objects of the tier keys without looking at them. The objects may be gone: the bucket was replaced, the
// cleanup of another cluster has deleted them, or somebody has. So the coordinator compares the keys with the bucket before a
// take-over, and after each cleanup.

// loss is a tier key whose objects were not all found. isDamage(why) says that the bucket lacks one.
type loss struct {
	id  metadata.PartitionID
	key *metadata.Tier
	why error
}

// verifyKeys empties the key of each backed-up partition that has lost an object, so that its leader copies the partition again.
// The key of a tiered partition is marked instead, because the disks may lack the records: its leader copies what it has. A partition
// that cannot be verified although the bucket works is reported, and passed over.
func (t *term) verifyKeys(ctx context.Context) error {
	img := t.o.Cluster.Image()
	outdated := tier.CheckNewestPoint(ctx, t.o.Bucket, img) // asked first, because a copy of the bucket may finish during the search
	losses, bucketErr := findLosses(ctx, t.o.Bucket, img, t.o.Verify)
	if bucketErr == nil && len(losses) > 0 {
		bucketErr = cmp.Or(t.o.Verify(ctx), outdated) // a file system that is not mounted lacks all objects
	}
	var damaged atomic.Int64
	err := overlap.UntilError(ctx, readers, losses, func(ctx context.Context, l loss) error {
		partition := fmt.Sprint(img.TopicByID(l.id.Topic).Name, "-", l.id.Partition)
		switch {
		case l.why == nil: // the objects are back, and the leader has the replicas delete their copies
		case bucketErr != nil && l.key.Tiered && (isDamage(l.why) || errors.Is(l.why, remote.ErrNoBucket)): // the mark costs only disk space
		case bucketErr != nil:
			return nil //nolint:nilerr // verifyKeys returns bucketErr once
		case !isDamage(l.why):
			t.o.Log.Warn().Err(l.why).Str("partition", partition).Msg("cannot check whether the bucket has lost objects of a partition")
			return nil
		case l.key.Tiered:
			damaged.Add(1)
			t.o.Log.Error().Err(l.why).Str("partition", partition).Msg("the bucket has lost records of a tiered partition; gregor tier check lists them")
		default:
			damaged.Add(1)
			t.o.Log.Error().Err(l.why).Str("partition", partition).Msg("the bucket has lost records of a backed-up partition, which is copied again")
		}
		return t.tellLeader(ctx, l)
	})
	if bucketErr == nil && err == nil {
		t.deletes.damaged.Store(damaged.Load())
	}
	return errors.Join(bucketErr, err)
}

// DamagedPartitions counts the partitions that lacked an object at the last verification. It is 0 unless this broker is the coordinator,
// because only the coordinator would notice a repair.
func (s *Service) DamagedPartitions() int64 {
	if coordinatorOf(s.o.Cluster.Image()) != s.o.NodeID {
		return 0
	}
	return s.deletes.damaged.Load() + s.deletes.lackedBundle.Load()
}

// findLosses returns the keys whose objects were not all found, and those that name lost offsets. It costs about two requests for each
// partition that has objects, and reads no records. If the whole bucket fails, as checkBucket tells, the losses so far come with the error.
func findLosses(ctx context.Context, store remote.Store, img *metadata.Image, checkBucket func(context.Context) error) (losses []loss, _ error) {
	var keys []loss
	for id, key := range img.Tiers() {
		if key.Start < key.End && img.TopicByID(id.Topic) != nil {
			keys = append(keys, loss{id: id, key: key})
		}
	}
	var mu sync.Mutex
	var noBucket error
	err := overlap.UntilError(ctx, readers, keys, func(ctx context.Context, l loss) error {
		l.why = findObjects(ctx, object.Chain{Store: store, Folder: object.Folder(img.ClusterID, l.key.Folder, l.id.Partition), Key: l.key, Gaps: img.Gaps(l.id)})
		if l.why != nil && !isDamage(l.why) && !errors.Is(l.why, remote.ErrNoBucket) && checkBucket(ctx) != nil {
			return l.why
		}
		mu.Lock()
		defer mu.Unlock()
		if errors.Is(l.why, remote.ErrNoBucket) {
			noBucket = l.why
		}
		if l.why != nil || l.key.Tiered && l.key.HasLoss() {
			losses = append(losses, l)
		}
		return nil
	})
	return losses, cmp.Or(err, noBucket)
}

// findObjects returns an error unless the store has all objects of a chain, in their full size. It prefers damage to other errors.
func findObjects(ctx context.Context, chain object.Chain) error {
	// One loss is enough to know, so nothing is searched for behind a lost footer.
	var unsearched object.Ref
	chain.Rebuilt = func(_ context.Context, lost object.Ref, rebuild func() (*object.Remains, error)) (*object.Remains, error) {
		if lost.IsPart() {
			return rebuild()
		}
		unsearched = lost
		return new(object.Remains), nil
	}
	listing, err := chain.List(ctx)
	if err != nil {
		return err
	}
	var unreadable error
	for item, err := range chain.Verify(ctx, listing) {
		if item.Ref == unsearched {
			item.Lost = cmp.Or(errors.Unwrap(item.Lost), item.Lost) // without the offsets, which include all that the footer lists
		}
		if err = cmp.Or(err, item.Lost); isDamage(err) {
			return err
		}
		unreadable = cmp.Or(unreadable, err)
	}
	return unreadable
}

// tellLeader marks a tiered key as damaged, and gives any other key a new series, unless the leader has begun one.
func (t *term) tellLeader(ctx context.Context, l loss) error {
	return t.changeKey(ctx, l.id, func(img *metadata.Image, key metadata.Tier) (metadata.Tier, bool) {
		if key.Series != l.key.Series || key.Tiered && key.Damaged || l.key.Tiered && !key.Tiered {
			return key, false
		}
		if key.Damaged = true; !key.Tiered {
			key = metadata.Tier{Folder: key.Folder, Series: max(img.Revision, key.Series+1), Epoch: -1, Began: t.o.Now().UnixMilli()}
		}
		return key, true
	})
}

// changeKey stores what change makes of the present tier key, unless change reports false.
func (s *Service) changeKey(ctx context.Context, id metadata.PartitionID, change func(*metadata.Image, metadata.Tier) (metadata.Tier, bool)) error {
	for {
		img := s.o.Cluster.Image()
		key := img.Tier(id.Topic, id.Partition)
		if key == nil {
			return nil
		}
		next, changed := change(img, *key)
		if !changed {
			return nil
		}
		done, err := retry.Commit(ctx, s.o.Metadata, metadata.TxnOf(nil, []metadata.Change{metadata.PutTier(id, next, key.Revision)}))
		if err == nil && !done {
			err = s.o.Cluster.Await(ctx, func(now *metadata.Image) bool { return now.Revision > img.Revision })
		}
		if done || err != nil {
			return err
		}
	}
}
