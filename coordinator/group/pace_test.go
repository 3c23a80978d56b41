package group

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
)

// TestSmallGroupsSettleWithinASecond: after a member joined, and after one left in
// order, with heartbeats as often as the broker says.
func TestSmallGroupsSettleWithinASecond(t *testing.T) {
	w := newWorld(t)
	w.cfg.Pace = &runtime.Pace{}
	w.cfg.ConsumerAssignmentInterval = func() time.Duration { return time.Second }
	w.img = testTopics(t, 2, map[string]int{"t": 12})
	var members []*client
	next := map[*client]time.Time{}
	beat := func(c *client) {
		if err := c.heartbeat(w); err != nil {
			t.Fatal(err)
		}
		for range 3 { // it gives back, or takes, and says so at once
			c.adopt()
			if c.told {
				break
			}
			if err := c.heartbeat(w); err != nil {
				t.Fatal(err)
			}
		}
		next[c] = w.now.Add(c.wait)
	}
	settled := func() bool {
		for _, c := range members {
			if count(c.owned)*len(members) != 12 {
				return false
			}
		}
		return true
	}
	// run lets time pass until the group has settled, or for as long as it is told.
	run := func(most time.Duration, done func() bool) time.Duration {
		start := w.now
		for !done() && w.now.Sub(start) < most {
			w.advance(10 * time.Millisecond)
			for _, c := range members {
				if !w.now.Before(next[c]) {
					beat(c)
				}
			}
		}
		return w.now.Sub(start)
	}
	never := func() bool { return false }
	for _, name := range []string{"a", "b", "c", "d"} {
		c := newClient(name, "t")
		members = append(members, c)
		beat(c)
		if took := run(time.Minute, settled); took > time.Second {
			t.Errorf("%s joined: settled after %v", name, took)
		}
		run(1300*time.Millisecond, never)
	}
	gone := members[1]
	leave := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	leave.MemberID, leave.MemberEpoch = gone.id, epochLeave
	w.beat(leave)
	members = slices.Delete(members, 1, 2)
	if took := run(time.Minute, settled); took > time.Second {
		t.Errorf("one left: settled after %v", took)
	}
}

// TestHeartbeatIntervalThatWasSet: the group's own wins over what the broker would choose.
func TestHeartbeatIntervalThatWasSet(t *testing.T) {
	c := testConfig()
	c.Pace = &runtime.Pace{}
	g := newConsumerGroup("g")
	if got := c.consumerHeartbeat(time.UnixMilli(0), g, nil, nil); got != runtime.QuickBeat {
		t.Errorf("nobody set it: %v", got)
	}
	if got := c.consumerHeartbeat(time.UnixMilli(0), g, nil, map[string]string{"consumer.heartbeat.interval.ms": "7000"}); got != 7*time.Second {
		t.Errorf("the group's own: %v", got)
	}
	if got := c.consumerHeartbeat(time.UnixMilli(0), g, &Connection{NeedsConfiguredInterval: true}, nil); got != c.ConsumerHeartbeatInterval {
		t.Errorf("a client that needs the configured interval: %v", got)
	}
	c.Pace = nil
	if got := c.consumerHeartbeat(time.UnixMilli(0), g, nil, nil); got != c.ConsumerHeartbeatInterval {
		t.Errorf("the broker's: %v", got)
	}
}
