package balancer

import (
	"fmt"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata/balance"
)

func TestTheTimeLeftFollowsTheRealRate(t *testing.T) {
	for throttle, isTheLimit := range map[int64]bool{copyRate: true, 100 * copyRate: false} {
		inWorld(t, 2, balance.ModeOff, func(t *testing.T, w *world) {
			w.change(func() { w.size = 1000 * copyRate })
			w.change(func() { w.capacity[1], w.capacity[2] = 10*w.size, 10*w.size })
			w.set(0, throttleKey, fmt.Sprint(throttle))
			w.create("t", 1, 1)
			w.drain(1)
			w.pass(500 * time.Second)
			s := w.status()
			for _, got := range []int64{s.SecondsLeft, s.Brokers[0].SecondsLeft, s.Moves[0].SecondsLeft} {
				if got < 480 || got > 530 || s.ThrottleIsTheLimit != isTheLimit {
					t.Errorf("with a throttle of %d: %+v", throttle, s)
				}
			}
		})
	}
}
