package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// leastLogBytes is added to the size of each log, so that small logs are spread too.
const leastLogBytes = 1 << 20

// plannedDir is a log directory with its free bytes, and the bytes that the builds will write there.
type plannedDir struct {
	path          string
	free, planned int64
}

// share is the part of the free space that is used after one more log.
func (d *plannedDir) share(size int64) float64 {
	return float64(d.planned+size) / float64(max(d.free, 1))
}

// place gives a directory to each build that has none. The largest log comes first, and each log goes where the smallest share of the free
// space is then used.
func (p *Point) place(ctx context.Context, store remote.Store, builds map[*reading]*build, dirs []*plannedDir) error {
	readings := slices.SortedFunc(maps.Keys(builds), largestFirst)
	sizes := map[metadata.PartitionID]int64{}
	if len(dirs) > 1 {
		if err := p.addBundledBytes(ctx, store, readings, sizes); err != nil {
			return err
		}
	}
	for r, b := range builds {
		sizes[r.PartitionID] += b.objectBytesLeft() + leastLogBytes
		if i := slices.IndexFunc(dirs, func(d *plannedDir) bool { return d.path == b.dir }); i >= 0 {
			dirs[i].planned += sizes[r.PartitionID]
		}
	}
	slices.SortStableFunc(readings, func(a, b *reading) int { return cmp.Compare(sizes[b.PartitionID], sizes[a.PartitionID]) })
	for _, r := range readings {
		if size := sizes[r.PartitionID]; builds[r].dir == "" {
			dir := slices.MinFunc(dirs, func(a, b *plannedDir) int { return cmp.Compare(a.share(size), b.share(size)) })
			builds[r].dir, dir.planned = dir.path, dir.planned+size
		}
	}
	return nil
}

// usableDirs returns the directories that take new logs, or else all. They count as equally free if one does not tell its free space.
func usableDirs(logs *storage.Manager, avoided func(dir string) bool) (dirs []*plannedDir) {
	infos := slices.DeleteFunc(logs.Dirs(), func(d storage.DirInfo) bool { return d.Err != nil || avoided(d.Path) })
	if len(infos) == 0 {
		infos = logs.Dirs()
	}
	unknown := slices.ContainsFunc(infos, func(d storage.DirInfo) bool { return d.Err == nil && d.UsableBytes < 0 })
	for _, d := range infos {
		if unknown {
			d.UsableBytes = 1
		}
		dirs = append(dirs, &plannedDir{path: d.Path, free: d.UsableBytes})
	}
	return dirs
}

// addBundledBytes adds what some readings load from bundles, which only the indexes of the bundles tell. The builds report any damage.
func (p *Point) addBundledBytes(ctx context.Context, store remote.Store, readings []*reading, sizes map[metadata.PartitionID]int64) error {
	byID := readingsByID(readings)
	var mu sync.Mutex
	return overlap.UntilError(ctx, readers, p.bundlesOf(readings), func(ctx context.Context, b Bundle) error {
		runs, err := loadIndex(ctx, store, p.image.ClusterID, b)
		if err != nil && !isDamage(err) {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		for _, run := range runs {
			if r := byID[run.id]; r.wants(b, run) && (r.key == nil || run.to > r.key.End) {
				sizes[run.id] += int64(run.size)
			}
		}
		return nil
	})
}
