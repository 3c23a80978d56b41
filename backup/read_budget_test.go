package backup

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// bytesInFlight notes the most bytes that the downloads from a store have asked for at a time.
type bytesInFlight struct {
	remote.Store
	mu        sync.Mutex
	now, most int64
}

func (s *bytesInFlight) add(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now += bytes
	s.most = max(s.most, s.now)
}

func (s *bytesInFlight) Get(ctx context.Context, name string, offset, length int64) ([]byte, error) {
	s.add(length)
	defer s.add(-length)
	return s.Store.Get(ctx, name, offset, length)
}

func TestDownloadsFollowTheMemoryLimit(t *testing.T) {
	testutil.OnlyInFull(t, "computes with large data")
	inLab(t, func(t *testing.T, l *lab) {
		l.point()
		l.megabytes(36)
		inBundles := l.point()
		l.copyOut(0, 0)
		inObjects := l.point()
		l.bucket.SetLatency(time.Second)
		for _, p := range []*Point{inBundles, inObjects} {
			var most []int64
			for _, memory := range []int64{128 << 20, 8 << 30} {
				r, store := l.restorer(p, openLogs(t, vfs.NewMem(), 1)), &bytesInFlight{Store: l.bucket}
				r.o.MemoryLimit, r.bucket.Store = memory, store
				must(t, r.BuildLogs(t.Context()))
				most = append(most, store.most/1_000_000)
			}
			if most[0] > 20 || most[1] < 30 {
				t.Errorf("with %d bundles, a small and a large broker had %v MB in flight", len(p.Bundles), most)
			}
		}
	})
}
