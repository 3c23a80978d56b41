package cleaner

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/pace"
)

func TestThrottle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Cleaner{pacer: pace.New(pace.Options{Allowance: time.Second, ForgetIdle: true})}
		c.pacer.SetRate(1000)
		waitFor := func(n int) time.Duration {
			began := time.Now()
			if err := c.throttle(t.Context(), n); err != nil {
				t.Error(err)
			}
			return time.Since(began)
		}
		if d := waitFor(500); d != 500*time.Millisecond {
			t.Error(d)
		}
		if d := waitFor(1000); d != time.Second {
			t.Error(d)
		}
		time.Sleep(time.Hour)
		if d := waitFor(100); d != 100*time.Millisecond {
			t.Errorf("what was not used was saved up: %v", d)
		}
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if err := c.throttle(ctx, 1<<20); err == nil {
			t.Error("waited")
		}
	})
}
