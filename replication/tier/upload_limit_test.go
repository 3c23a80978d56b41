package tier

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestObjectsDoNotStarveTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const piece = 32 << 10
		limit := newUploadLimit(func() int64 { return 10 * piece })
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Second)
		defer cancel()
		var uploads sync.WaitGroup
		var ofBundles, ofObjects atomic.Int64
		upload := func(wait func(context.Context, int) error, pieces *atomic.Int64) {
			for wait(ctx, piece) == nil {
				pieces.Add(1)
			}
		}
		uploads.Go(func() { upload(limit.waitForBackup, &ofBundles) })
		for range 16 {
			uploads.Go(func() { upload(limit.all.Wait, &ofObjects) })
		}
		uploads.Wait()
		if bundles, objects := ofBundles.Load(), ofObjects.Load(); bundles < 740 || objects < 240 || bundles+objects > 1010 {
			t.Errorf("of 1,000 pieces, the bundle got %d and the objects %d", bundles, objects)
		}
	})
}
