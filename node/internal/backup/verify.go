package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/internal/retry"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A restore point names the objects of the tier keys without looking at them. The objects may be gone: the bucket was replaced, the
// cleanup of another cluster has deleted them, or somebody has. So the coordinator compares the keys with the bucket before a
// take-over, and after each cleanup.

// loss is a tier key that names an object which the bucket lacks.
type loss struct {
	id  metadata.PartitionID
	key *metadata.Tier
	why error
}

// verifyKeys empties the key of each backed-up partition that has lost an object, so that its leader copies the partition again.
// The key of a tiered partition stays, because the disks lack its records and readers must get an error for them.
func (t *term) verifyKeys(ctx context.Context) error {
	img := t.o.Cluster.Image()
	losses, err := findLosses(ctx, &patientStore{Store: t.o.Bucket, log: t.o.Log}, img)
	if err == nil && len(losses) > 0 {
		err = t.o.Verify(ctx) // a file system that is not mounted lacks all objects
	}
	if err != nil {
		return err
	}
	t.deletes.damaged.Store(int64(len(losses)))
	return inParallel(ctx, losses, func(ctx context.Context, l loss) error {
		partition := fmt.Sprint(img.TopicByID(l.id.Topic).Name, "-", l.id.Partition)
		if l.key.Tiered {
			t.o.Log.Error().Err(l.why).Str("partition", partition).Msg("the bucket has lost records of a tiered partition; gregor tier check lists them")
			return nil
		}
		t.o.Log.Error().Err(l.why).Str("partition", partition).Msg("the bucket has lost records of a backed-up partition, which is copied again")
		return t.emptyKey(ctx, l)
	})
}

// DamagedPartitions counts the partitions that lacked an object at the last verification. It is 0 unless this broker is the coordinator,
// because only the coordinator would notice a repair.
func (s *Service) DamagedPartitions() int64 {
	if coordinatorOf(s.o.Cluster.Image()) != s.o.NodeID {
		return 0
	}
	return s.deletes.damaged.Load()
}

// findLosses costs about two requests for each partition that has objects. It reads no records.
func findLosses(ctx context.Context, store remote.Store, img *metadata.Image) (losses []loss, _ error) {
	var keys []loss
	for id, key := range img.Tiers() {
		if key.Start < key.End && img.TopicByID(id.Topic) != nil {
			keys = append(keys, loss{id: id, key: key})
		}
	}
	var mu sync.Mutex
	err := inParallel(ctx, keys, func(ctx context.Context, l loss) error {
		if l.why = findObjects(ctx, store, object.Folder(img.ClusterID, l.key.Folder, l.id.Partition), l.key); !isDamage(l.why) {
			return l.why
		}
		mu.Lock()
		defer mu.Unlock()
		losses = append(losses, l)
		return nil
	})
	return losses, err
}

// findObjects returns an error unless a folder has all objects of a key, in their full size.
func findObjects(ctx context.Context, store remote.Store, folder string, key *metadata.Tier) error {
	head, _ := object.Head(key)
	sizes := map[string]int64{}
	for e, err := range object.Walk(ctx, object.FootersIn(store, folder), head, object.Above(key.Start)) {
		if err != nil {
			return err
		}
		if e.Ref != head { // its footer was just read
			sizes[folder+e.Name.String()] = e.Size()
		}
	}
	if len(sizes) == 0 {
		return nil
	}
	for o, err := range remote.All(ctx, store, folder, folder+object.Name{Series: key.Series, End: key.Start}.String()) {
		if err != nil {
			return err
		}
		if sizes[o.Name] == o.Size {
			delete(sizes, o.Name)
		}
	}
	if len(sizes) > 0 {
		return fmt.Errorf("%s: %w, or has another size", slices.Min(slices.Collect(maps.Keys(sizes))), remote.ErrNotFound)
	}
	return nil
}

// emptyKey begins a new series, unless the leader has done so or the partition has become tiered.
func (t *term) emptyKey(ctx context.Context, l loss) error {
	for {
		img := t.o.Cluster.Image()
		key := img.Tier(l.id.Topic, l.id.Partition)
		if key == nil || key.Series != l.key.Series || key.Tiered {
			return nil
		}
		empty := metadata.Tier{Folder: key.Folder, Series: max(img.Revision, key.Series+1), Epoch: -1, Began: t.o.Now().UnixMilli()}
		done, err := retry.Commit(ctx, t.o.Metadata, metadata.TxnOf(nil, []metadata.Change{metadata.PutTier(l.id, empty, key.Revision)}))
		if err == nil && !done {
			err = t.o.Cluster.Await(ctx, func(now *metadata.Image) bool { return now.Revision > img.Revision })
		}
		if done || err != nil {
			return err
		}
	}
}
