package overlap

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/semaphore"
)

func TestWindow(t *testing.T) {
	errTaken := errors.New("the result is of no use")
	const weight = 10
	for name, tc := range map[string]struct {
		budget int64
		// seconds has the duration of each call. take fails for the call failsAt.
		seconds []time.Duration
		failsAt int
		want    []int
		took    time.Duration
	}{
		"no budget":                    {0, []time.Duration{1, 1, 1}, -1, []int{0, 1, 2}, 3},
		"room for one more call":       {weight + 1, []time.Duration{1, 1, 1, 1}, -1, []int{0, 1, 2, 3}, 2},
		"later calls end first":        {3 * weight, []time.Duration{4, 3, 2, 1}, -1, []int{0, 1, 2, 3}, 4},
		"a slow call delays no others": {weight, []time.Duration{1, 3, 2}, -1, []int{0, 1, 2}, 3},
		"a failure cancels the rest":   {weight, []time.Duration{1, 1, 100, 100}, 1, []int{0, 1}, 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			budget, began := semaphore.NewWeighted(tc.budget), time.Now()
			var taken []int
			w := NewWindow(t.Context(), budget, func(n int) error {
				if taken = append(taken, n); n == tc.failsAt {
					return errTaken
				}
				return nil
			})
			for n, seconds := range tc.seconds {
				_ = w.Start(weight, func(ctx context.Context) int { // Finish has the error too
					select {
					case <-time.After(seconds * time.Second):
					case <-ctx.Done():
					}
					return n
				})
			}
			err := w.Finish()
			w.Close()
			if !slices.Equal(taken, tc.want) || errors.Is(err, errTaken) != (tc.failsAt >= 0) {
				t.Errorf("%s: took the results %v, and ended with %v", name, taken, err)
			}
			if took := time.Since(began); took != tc.took*time.Second || !budget.TryAcquire(tc.budget) {
				t.Errorf("%s: took %v, or did not release the whole budget", name, took)
			}
		})
	}
}
