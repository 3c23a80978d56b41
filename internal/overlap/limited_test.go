package overlap

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestLimitedKeepsItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		items, got, began := []int{5, 6, 7, 8, 9}, make([]int, 5), time.Now()
		Limited(2, items, func(i, item int) {
			<-time.After(time.Second)
			got[i] = item
		})
		if took := time.Since(began); took != 3*time.Second || !slices.Equal(got, items) {
			t.Errorf("got %v after %v", got, took)
		}
	})
}

func TestUntilError(t *testing.T) {
	errFirst, errEnded := errors.New("the first error"), errors.New("the caller has ended")
	for name, tc := range map[string]struct {
		failing   int
		timeout   time.Duration
		want      error
		wantCalls int32
		took      time.Duration
	}{
		"no error":         {-1, time.Hour, nil, 4, 6 * time.Second},
		"a call fails":     {1, time.Hour, errFirst, 2, time.Second},
		"the context ends": {-1, time.Second / 2, errEnded, 2, time.Second / 2},
		"it has ended":     {-1, 0, errEnded, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeoutCause(t.Context(), tc.timeout, errEnded)
			defer cancel()
			var calls atomic.Int32
			began := time.Now()
			err := UntilError(ctx, 2, []int{1, 2, 3, 4}, func(ctx context.Context, seconds int) error {
				calls.Add(1)
				select {
				case <-time.After(time.Duration(seconds) * time.Second):
				case <-ctx.Done():
					return ctx.Err()
				}
				if seconds == tc.failing {
					return errFirst
				}
				return nil
			})
			if took := time.Since(began); !errors.Is(err, tc.want) || calls.Load() != tc.wantCalls || took != tc.took {
				t.Errorf("%s: got %v after %d calls and %v", name, err, calls.Load(), took)
			}
		})
	}
}
