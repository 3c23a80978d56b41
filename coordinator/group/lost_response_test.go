package group

import (
	"testing"
	"time"
)

// librdkafka does not send a full request after a heartbeat has timed out, so only a repetition tells it what it has missed.
func TestConsumerAssignmentIsRepeatedUntilAcknowledged(t *testing.T) {
	for _, coordinatorMoves := range []bool{false, true} {
		w := newWorld(t)
		w.img = testTopics(t, 1, map[string]int{"t": 4})
		a, b := newClient("a", "t"), newClient("b", "t")
		// answered sends a heartbeat, and returns the number of partitions in the response, or -1 without an assignment.
		answered := func(c *client) int {
			t.Helper()
			c.target = nil
			if err := c.heartbeat(w); err != nil {
				t.Fatal(err)
			}
			if c.target == nil {
				return -1
			}
			return count(c.target)
		}
		settle(w, a)
		settle(w, b)

		answered(a) // the revocation is lost
		if coordinatorMoves {
			w.load()
		}
		for range 3 {
			if got := answered(a); got != 2 {
				t.Fatalf("the revoking member is told of %d partitions", got)
			}
		}
		a.adopt()
		if got := answered(a); got != -1 {
			t.Errorf("after its acknowledgement, the first member is told of %d partitions", got)
		}

		answered(b) // the new partitions are lost
		if got := answered(b); got != 2 {
			t.Fatalf("the new member is told of %d partitions", got)
		}
		b.adopt()
		for range 2 {
			if got := answered(b); got != -1 {
				t.Errorf("after its acknowledgement, the new member is told of %d partitions", got)
			}
		}
	}
}

// A member of a share group acknowledges an assignment by sending the epoch that came with it.
func TestShareAssignmentIsRepeatedUntilAcknowledged(t *testing.T) {
	w := newWorld(t)
	w.img = testTopics(t, 1, map[string]int{"t": 4})
	old := w.shareBeat("a", 0, false, "t").MemberEpoch
	w.advance(2 * time.Second)
	w.shareBeat("b", 0, false, "t")
	lost := w.shareBeat("a", old, false)
	if lost.Assignment == nil || lost.MemberEpoch == old {
		t.Fatalf("the second member changed nothing: %+v", lost.ShareGroupHeartbeatResponse)
	}
	if again := w.shareBeat("a", old, false); again.Assignment == nil {
		t.Errorf("the assignment is not repeated: %+v", again.ShareGroupHeartbeatResponse)
	}
	if next := w.shareBeat("a", lost.MemberEpoch, false); next.ErrorCode != 0 || next.Assignment != nil {
		t.Errorf("after the acknowledgement: %+v", next.ShareGroupHeartbeatResponse)
	}
}
