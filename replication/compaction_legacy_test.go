package replication

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/protocol"
)

func TestReplicaBehindARemovedTombstoneOrMarkerStartsOver(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		t.Run(fmt.Sprint("restarts=", restarts), func(t *testing.T) {
			withReplicas(t, func(a, b, _ *compactedReplica) {
				a.put("deleted", "v")
				a.put("kept", "v")
				a.putInTransaction("aborted")
				b.catchUp(a)
				a.put("deleted", "")
				a.endTransaction(protocol.ControlAbort)
				a.putInTransaction("committed")
				a.endTransaction(protocol.ControlCommit)
				a.daysPass()
				a.want(0, "kept", "committed", "|") // the absent replica holds nothing up
				if restarts {
					a.start(1)
					b.start(2)
					elect(2, a, b)
				}
				b.catchUp(a)
				b.want(1, "kept", "committed", "|")
				if s := b.Snapshot(); s.LastStable != s.LogEnd {
					t.Errorf("a transaction is open: %+v", s)
				}
			})
		})
	}
}

// A leader whose checkpoint files were removed does not know its high watermark until enough followers are in the ISR.
func TestReplicaStartsOverOnceBehindALeaderWithoutCheckpoint(t *testing.T) {
	withReplicas(t, func(a, b, _ *compactedReplica) {
		a.put("kept", "v")
		a.put("deleted", "v")
		b.catchUp(a)
		a.put("deleted", "")
		a.daysPass()
		a.lostCheckpoint = true
		b.catchUp(a)
		b.want(1, "kept")
	})
}

func TestReplicaThatCanHaveMissedNothingKeepsItsLog(t *testing.T) {
	t.Run("a short absence", func(t *testing.T) {
		withReplicas(t, func(a, b, _ *compactedReplica) {
			a.put("deleted", "v")
			b.catchUp(a)
			a.put("deleted", "v")
			a.put("deleted", "")
			a.clean()
			time.Sleep(deleteRetention / 2)
			a.clean()
			b.catchUp(a)
			b.want(0, "deleted", "-deleted")
		})
	})
	t.Run("nothing was compacted", func(t *testing.T) {
		withReplicas(t, func(a, b, _ *compactedReplica) {
			a.put("old", "v")
			b.catchUp(a)
			time.Sleep(100 * deleteRetention)
			a.put("new", "v")
			b.catchUp(a)
			b.want(0, "old", "new")
		})
	})
}

// slowCopy has b copy the first records of a's log. Then the first key is deleted, and the copy goes on at a batch a minute
// for twice delete.retention.ms, without reaching the tombstone. between is called each minute.
func slowCopy(a, b *compactedReplica, between func()) {
	a.put("deleted", "v")
	for range 130 {
		a.put("filler", "v") // compaction leaves a gap
		a.put(fmt.Sprint("key", a.Snapshot().LogEnd), "v")
	}
	a.daysPass()
	b.fetch(a)
	a.put("deleted", "")
	for minute := range 125 {
		time.Sleep(time.Minute)
		b.fetch(a)
		if minute%31 == 0 {
			a.clean()
		}
		between()
	}
}

func TestSlowCopyGetsAllTombstones(t *testing.T) {
	withReplicas(t, func(a, b, _ *compactedReplica) {
		epoch := int32(1)
		slowCopy(a, b, func() {
			epoch++ // as at each step of a reassignment
			elect(epoch, a, b)
		})
		b.catchUp(a)
		b.want(0, append([]string{"deleted"}, a.keys()...)...)
		if !slices.Contains(a.keys(), "-deleted") {
			t.Error("the leader has not kept the tombstone")
		}
		a.daysPass()
		if slices.Contains(a.keys(), "-deleted") {
			t.Error("the leader keeps the tombstone after the copy")
		}
	})
}

func TestInterruptedCopyStartsOverOnce(t *testing.T) {
	for name, interrupt := range map[string]func(a, b, c *compactedReplica) (leader *compactedReplica){
		"the follower stalls": func(a, _, _ *compactedReplica) *compactedReplica {
			time.Sleep(10 * time.Minute)
			a.clean()
			return a
		},
		"the leader restarts": func(a, b, _ *compactedReplica) *compactedReplica {
			a.start(1)
			elect(2, a, b)
			a.clean()
			return a
		},
		"another replica leads": func(a, b, c *compactedReplica) *compactedReplica {
			c.catchUp(a)
			elect(2, c, a, b)
			c.clean()
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			withReplicas(t, func(a, b, c *compactedReplica) {
				slowCopy(a, b, func() {})
				leader := interrupt(a, b, c)
				if slices.Contains(leader.keys(), "-deleted") {
					t.Fatal("the tombstone was not removed")
				}
				b.catchUp(leader)
				b.want(1, leader.keys()...)
				if b.logs.SetAside(b.TopicPartition(), b.id) != "" {
					t.Error("an unfinished first copy has left a stray")
				}
			})
		})
	}
}

// A leader's throttle can leave a partition out of all responses for a long time.
func TestThrottledCopyIsNotInterrupted(t *testing.T) {
	withReplicas(t, func(a, b, _ *compactedReplica) {
		slowCopy(a, b, func() {})
		f := newFetcher(nil, fetchConfig{}, nil, zerolog.Nop())
		f.follow(b.Partition, 1)
		f.locate(f.changed[0], new(FetchRequest)) // enters the session
		for range 60 {
			time.Sleep(10 * time.Second)
			f.processResponse(t.Context(), &FetchResponse{SessionID: 9}, 1)
		}
		b.catchUp(a)
		b.want(0, append([]string{"deleted"}, a.keys()...)...)
	})
}

// The leader does not see a partition that the follower's own throttle holds back, and stops keeping its tombstones.
func TestCopyThatTheFollowerHoldsBackIsInterrupted(t *testing.T) {
	withReplicas(t, func(a, b, _ *compactedReplica) {
		slowCopy(a, b, func() {})
		f := newFetcher(nil, fetchConfig{}, nil, zerolog.Nop())
		f.follow(b.Partition, 1)
		for range 60 {
			time.Sleep(10 * time.Second)
			f.processResponse(t.Context(), &FetchResponse{SessionID: 9}, 1)
		}
		a.clean()
		b.catchUp(a)
		b.want(1, a.keys()...)
	})
}

// A record with a timestamp in the future makes the log look young as soon as the follower has appended anything.
func TestOldReplicaStaysSuspectUntilItHasCaughtUp(t *testing.T) {
	withReplicas(t, func(a, b, _ *compactedReplica) {
		a.put("deleted", "v")
		b.catchUp(a)
		future := protocol.BatchParams{BaseTimestamp: time.Now().Add(30 * 24 * time.Hour).UnixMilli()}
		a.append(protocol.AppendBatch(nil, future, []protocol.Record{{Key: []byte("early"), Value: []byte("v")}}))
		a.put("deleted", "")
		a.daysPass()
		b.catchUp(a)
		b.want(1, "early")
	})
}
