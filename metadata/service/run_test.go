package service

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/gregor-broker/gregor/metadata"
)

// revisions is metadata whose images have nothing but a revision.
type revisions struct {
	mu      sync.Mutex
	img     *metadata.Image
	changed chan struct{}
}

func (r *revisions) set(revision int64) {
	r.mu.Lock()
	if r.changed != nil {
		close(r.changed)
	}
	r.img, r.changed = &metadata.Image{Revision: revision}, make(chan struct{})
	r.mu.Unlock()
	synctest.Wait()
}

func (r *revisions) Await(ctx context.Context, done func(*metadata.Image) bool) error {
	for {
		r.mu.Lock()
		img, changed := r.img, r.changed
		r.mu.Unlock()
		if done(img) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func TestWorkRunsOnceForEachPeriodInWhichTheConditionHolds(t *testing.T) {
	for _, returnsEarly := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			m := &revisions{}
			m.set(0)
			ctx, cancel := context.WithCancel(t.Context())
			var starts, running atomic.Int32
			var loop sync.WaitGroup
			loop.Go(func() {
				RunWhile(ctx, m, func(img *metadata.Image) bool { return img.Revision%2 == 1 }, func(ctx context.Context) {
					if starts.Add(1); !returnsEarly {
						running.Add(1)
						<-ctx.Done()
						running.Add(-1)
					}
				})
			})
			for _, step := range []struct {
				revision int64
				starts   int32
			}{{2, 0}, {3, 1}, {5, 1}, {6, 1}, {7, 2}} {
				m.set(step.revision)
				if want := step.revision%2 == 1 && !returnsEarly; starts.Load() != step.starts || (running.Load() == 1) != want {
					t.Errorf("revision %d: %d starts, %d running", step.revision, starts.Load(), running.Load())
				}
			}
			cancel()
			if loop.Wait(); running.Load() != 0 || starts.Load() != 2 {
				t.Errorf("after the end: %d starts, %d running", starts.Load(), running.Load())
			}
		})
	}
}
