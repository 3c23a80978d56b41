package backup

import (
	"context"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

// Usage accounts for every byte that a cluster has in its bucket.
type Usage struct {
	// Needed is what a restore point or a later one needs. Expiring is what only earlier restore points need, so that the cleanup deletes
	// it when they have expired. Unknown is what the cleanup does not recognize, and never deletes.
	Needed, Expiring, Unknown int64
	// UnknownIn has the bytes of Unknown by folder, for the first maxUnknownFolders folders.
	UnknownIn map[string]int64
}

const maxUnknownFolders = 1000

// bucketListing classifies the objects in a listing of the cluster's whole folder.
type bucketListing struct {
	Usage
	point *Point
	// living has the folders of the partitions that exist, which get their first object before their key.
	living map[string]bool
	// keys has the folders that a tier key names, with the keys of the topics that exist.
	keys map[string][]*metadata.Tier
	// unseen has the bundles of the restore point that the listing has not had yet in their full size.
	unseen map[string]Bundle
	// begun is when the restore point took its keys, at the latest. The listing has the restore points before the objects of partitions.
	begun time.Time
}

// Usage lists all objects of the cluster, which takes one request for each thousand.
func (p *Point) Usage(ctx context.Context, store remote.Store) (Usage, error) {
	s, err := p.listBucket(ctx, store)
	return s.Usage, err
}

// listBucket goes by the restore point's metadata, and by any later images.
func (p *Point) listBucket(ctx context.Context, store remote.Store, later ...*metadata.Image) (*bucketListing, error) {
	cluster := p.image.ClusterID
	s := &bucketListing{Usage: Usage{UnknownIn: map[string]int64{}}, point: p, keys: map[string][]*metadata.Tier{}, unseen: map[string]Bundle{}}
	s.living = map[string]bool{}
	for _, img := range append(later, p.image) {
		for _, t := range img.Topics() {
			for n := range int32(len(t.Partitions)) {
				s.living[object.Folder(cluster, t.ID, n)] = true
			}
		}
		for id, key := range img.Tiers() {
			folder := object.Folder(cluster, key.Folder, id.Partition)
			keys := s.keys[folder]
			if img.TopicByID(id.Topic) != nil {
				keys = append(keys, key)
			}
			s.keys[folder] = keys
		}
	}
	for _, b := range p.Bundles {
		s.unseen[bundlesFolder(cluster)+b.name()] = b
	}
	for o, err := range remote.All(ctx, store, cluster+"/", "") {
		if err != nil {
			return s, err
		}
		s.add(o)
	}
	return s, nil
}

func (s *bucketListing) add(o remote.Object) {
	folder, _ := path.Split(o.Name)
	switch needed, known := s.judge(o); {
	case !known:
		if s.Unknown += o.Size; len(s.UnknownIn) < maxUnknownFolders || s.UnknownIn[folder] > 0 {
			s.UnknownIn[folder] += o.Size
		}
	case needed:
		s.Needed += o.Size
	default:
		s.Expiring += o.Size
	}
}

func (s *bucketListing) judge(o remote.Object) (needed, known bool) {
	cluster, number := s.point.image.ClusterID, numberOf(s.point.Name)
	folder, file := path.Split(o.Name)
	if folder == pointsFolder(cluster) {
		if file == s.point.Name {
			// The coordinator's clock may be ahead of the store's, which may count in seconds.
			s.begun = slices.MinFunc([]time.Time{o.Modified, s.point.taken()}, time.Time.Compare).Truncate(time.Second)
		}
		return numberOf(file) >= number, numberOf(file) > 0
	}
	if point, isBundle := strings.CutPrefix(path.Dir(o.Name), bundlesFolder(cluster)); isBundle {
		b, named := s.unseen[o.Name]
		if named && (b.Bytes == o.Size || b.Bytes == 0) {
			delete(s.unseen, o.Name)
		}
		return named || numberOf(point) > number, numberOf(point) > 0
	}
	name, err := object.ParseName(file)
	keys, named := s.keys[folder]
	switch {
	case err != nil:
		return true, o.Name == object.IDName(cluster)
	case !named:
		return true, s.living[folder] || !o.Modified.Before(s.begun) // or the partition is newer than the restore point
	}
	return slices.ContainsFunc(keys, name.NeededBy), true
}

// inspectBucket measures the bucket, and has the leaders replace the bundles that the bucket has lost.
func (t *term) inspectBucket(ctx context.Context) error {
	img := t.o.Cluster.Image()
	if img.Backup().Newest == "" {
		return nil
	}
	p, err := readPoint(ctx, t.o.Bucket, img.ClusterID, img.Backup().Newest)
	if err != nil {
		return err
	}
	s, err := p.listBucket(ctx, t.o.Bucket, img)
	if err == nil && len(s.unseen) > 0 {
		err = t.o.Verify(ctx) // a file system that is not mounted lacks all objects
	}
	if err != nil {
		return err
	}
	if folders := slices.Sorted(maps.Keys(s.UnknownIn)); t.size.setListed(s.Usage) {
		t.o.Log.Warn().Int64("bytes", s.Unknown).Strs("first_folders", folders[:min(len(folders), 5)]).
			Msg("the bucket has objects that the cluster does not know, and will not delete; gregor tier check lists their folders")
	}
	t.replaceBundles(p, slices.Collect(maps.Values(s.unseen)))
	return nil
}

// replaceBundles keeps the next restore points from using lost bundles. Only its index says which partitions a bundle has, so all
// partitions count as damaged that may need it.
func (t *term) replaceBundles(p *Point, lost []Bundle) {
	var damaged int64
	for _, c := range p.Cuts {
		if slices.ContainsFunc(lost, c.needs) {
			damaged++
		}
	}
	t.deletes.lackedBundle.Store(damaged)
	for _, b := range lost {
		t.intactFrom.Store(max(t.intactFrom.Load(), numberOf(b.Point)+1))
	}
	if len(lost) > 0 {
		t.o.Log.Error().Str("object", bundlesFolder(p.image.ClusterID)+lost[0].name()).Int("objects", len(lost)).Int64("partitions", damaged).
			Msg("the bucket has lost records of backed-up partitions, which are copied again")
		signal(t.pointNow)
	}
}

// bucketSize is the size of the bucket as the coordinator knows it: the size at the last listing, plus what the brokers have
// stored since.
type bucketSize struct {
	mu    sync.Mutex
	usage Usage
	// stored has the last answer.Stored of each broker.
	stored map[int32]int64
	// space is nil unless the bucket is a directory, and this broker has measured its file system.
	space atomic.Pointer[remote.Space]
}

// measureSpace keeps the former figures if the store cannot tell.
func (b *bucketSize) measureSpace(ctx context.Context, store remote.Store) {
	if space, err := remote.SpaceOf(ctx, store); err == nil {
		b.space.Store(&space)
	}
}

// setListed stores the result of a listing, and reports whether the unknown bytes have grown.
func (b *bucketSize) setListed(u Usage) (moreUnknown bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	moreUnknown, b.usage, b.stored = u.Unknown > b.usage.Unknown, u, nil
	return moreUnknown
}

func (b *bucketSize) add(responses map[int32]stepResponse) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.stored == nil {
		b.stored = map[int32]int64{}
	}
	for id, a := range responses {
		if before, known := b.stored[id]; known {
			b.usage.Needed += max(a.Stored-before, 0) // the count begins again with each start
		}
		b.stored[id] = a.Stored
	}
}

// forget is called when the broker is no longer the coordinator.
func (b *bucketSize) forget() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.usage, b.stored = Usage{}, nil
	b.space.Store(nil)
}

func (b *bucketSize) load() Usage {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.usage
}
