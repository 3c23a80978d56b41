package backup

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// buildSpace keeps the undeletes of a broker from filling a log directory, which would stop the producers of the other topics.
type buildSpace struct {
	mu sync.Mutex
	// unwritten has the bytes that each running build has yet to write.
	unwritten map[*build]int64
}

// reserve rejects builds that do not fit beside the running ones. Twice a directory's reserve is the free space at which a full directory
// accepts records again.
func (s *buildSpace) reserve(ctx context.Context, p *Point, store remote.Store, builds map[*reading]*build, logs *storage.Manager) error {
	bundled := map[metadata.PartitionID]int64{}
	if err := p.addBundledBytes(ctx, store, slices.Collect(maps.Keys(builds)), bundled); err != nil {
		return err
	}
	unwritten, needed, reserved := map[*build]int64{}, map[string]int64{}, map[string]int64{}
	for _, b := range builds {
		unwritten[b] = b.objectBytes() + bundled[b.PartitionID]
		needed[b.dir] += unwritten[b]
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for b, size := range s.unwritten {
		unwritten[b] = size
		reserved[b.dir] += size
	}
	for _, dir := range logs.DirPaths() {
		space := logs.Space(dir)
		if freeBytes := max(space.FreeBytes-2*space.ReserveBytes-reserved[dir], 0); space.TotalBytes > 0 && needed[dir] > freeBytes {
			advice := "free space or enlarge the volume"
			if reserved[dir] > 0 {
				advice += ", or wait for the other undelete to end"
			}
			return fmt.Errorf("the records need %d bytes in the log directory %s, which has room for %d: %s", needed[dir], dir, freeBytes, advice)
		}
	}
	s.unwritten = unwritten
	return nil
}

// append adds batches to a build, unless other logs have taken the space since. It gives up before the directory rejects producers.
func (s *buildSpace) append(b *build, batches []byte) error {
	size := int64(len(batches))
	if space := b.logs.Space(b.dir); space.TotalBytes > 0 && space.FreeBytes-size < space.ReserveBytes*3/2 {
		return fmt.Errorf("the log directory %s is nearly full: free space or enlarge the volume", b.dir)
	}
	s.mu.Lock()
	s.unwritten[b] = max(s.unwritten[b]-size, 0)
	s.mu.Unlock()
	return b.append(batches)
}

func (s *buildSpace) release(builds map[*reading]*build) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, b := range builds {
		delete(s.unwritten, b)
	}
}
