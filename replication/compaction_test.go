package replication

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
)

// enableRules makes the replicas follow the rules of internal/compaction.
func enableRules(replicas ...*compactedReplica) {
	for _, r := range replicas {
		if err := r.enableCompactionRules(); err != nil {
			r.t.Fatal(err)
		}
	}
}

func withRules(t *testing.T, test func(a, b, c *compactedReplica)) {
	t.Helper()
	withReplicas(t, func(a, b, c *compactedReplica) {
		enableRules(a, b, c)
		test(a, b, c)
	})
}

// daysPassWith is daysPass for a leader and the followers that are running.
func (r *compactedReplica) daysPassWith(followers ...*compactedReplica) {
	for range 5 {
		time.Sleep(24 * time.Hour)
		r.cleanWith(followers...)
	}
}

func (r *compactedReplica) cleanWith(followers ...*compactedReplica) {
	r.clean()
	for _, f := range followers {
		f.catchUp(r)
		f.logs.AwaitIdle()
		f.logs.Clean(time.Now())
		f.catchUp(r)
	}
}

func (r *compactedReplica) wantReason(reason compaction.Reason) {
	r.t.Helper()
	if r.startOvers[reason].Load() != 1 || r.logs.SetAside(r.TopicPartition(), r.id) == "" {
		r.t.Errorf("broker %d has not set its whole log aside because %s", r.env.nodeID, reason)
	}
}

func TestAbsentReplicaHoldsTombstonesAndCatchesUp(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		a.put("deleted", "v")
		a.put("kept", "v")
		a.putInTransaction("aborted")
		b.catchUp(a)
		a.put("deleted", "")
		a.endTransaction(protocol.ControlAbort)
		a.putInTransaction("committed")
		a.endTransaction(protocol.ControlCommit)
		a.daysPassWith(c)
		for _, r := range []*compactedReplica{a, c} {
			r.want(0, "kept", "-deleted", "|", "committed", "|")
		}
		if holds, _ := a.compactionHolds(); !slices.ContainsFunc(holds, func(h CompactionHold) bool { return h.Replica == 2 && h.Offsets > 0 }) {
			t.Errorf("the holds do not name broker 2: %+v", holds)
		}
		a.daysPassWith(b, c)
		for _, r := range []*compactedReplica{a, b, c} {
			r.want(0, "kept", "committed")
			if s := r.Snapshot(); s.LastStable != s.LogEnd {
				t.Errorf("a transaction is open: %+v", s)
			}
		}
	})
}

func TestFirstCopySurvivesLeaderChangesAndRestarts(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		for i := range 10 {
			a.put("gone", "v")
			a.put(fmt.Sprint("key", i), "v")
		}
		a.put("gone", "")
		a.daysPassWith(b, c)
		if err := b.log.Load().TruncateFullyAndStartAt(0); err != nil { // a new disk
			t.Fatal(err)
		}
		for epoch := int32(2); epoch < 8; epoch++ {
			a, c = c, a
			b.start(2)
			elect(epoch, a, b, c)
			b.fetch(a)
			a.daysPassWith(c)
		}
		b.catchUp(a)
		b.want(0, a.keys()...)
	})
}

func TestReplicaWhoseHoldHasEndedStartsOver(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		a.put("deleted", "v")
		a.put("kept", "v")
		b.catchUp(a)
		if _, err := a.assign(assignment{leader: 1, leaderEpoch: 1, partitionEpoch: 1, replicas: []int32{1, 3}, isr: []int32{1}}); err != nil {
			t.Fatal(err)
		}
		a.put("deleted", "")
		a.daysPassWith(c)
		elect(2, a, b, c)
		b.catchUp(a)
		b.want(1, "kept")
		b.wantReason(compaction.MissedRemoval)
	})
}

func TestReplicaThatCompactedInFavorOfLostRecordsStartsOver(t *testing.T) {
	withRules(t, func(a, b, _ *compactedReplica) {
		a.put("first", "v")
		a.put("key", "old")
		a.put("last", "v")
		b.catchUp(a)
		a.put("key", "new")
		a.clean()
		elect(2, b, a)
		a.catchUp(b)
		a.want(1, "first", "key", "last")
		a.wantReason(compaction.LostBasis)
	})
}

func TestLeaderWithAnUnfinishedCopyBeginsAnOrigin(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		a.put("key", "old")
		a.put("other", "v")
		c.catchUp(a)
		a.put("key", "new")
		a.clean()
		for b.Snapshot().LogEnd < 2 {
			b.fetch(a)
		}
		elect(2, b, c)
		c.catchUp(b)
		c.want(1, "other")
		c.wantReason(compaction.OtherOrigin)
	})
}

func TestMemberOfTheISRDoesNotStartOver(t *testing.T) {
	withRules(t, func(a, b, _ *compactedReplica) {
		a.put("key", "v")
		if _, err := a.assign(assignment{leader: 1, leaderEpoch: 1, partitionEpoch: 2, replicas: []int32{1, 2}, isr: []int32{1, 2}}); err != nil {
			t.Fatal(err)
		}
		res, err := a.Read(ReadOptions{Offset: 1, CurrentLeaderEpoch: 1, LastFetchedEpoch: 1, ReplicaID: 2, BrokerEpoch: b.processes[2], Compaction: compaction.State{Origin: 5}})
		if !errors.Is(err, errLeavesISRFirst) || res.StartOver != compaction.None {
			t.Errorf("%v, %+v", err, res)
		}
	})
}

// The leader epoch begins at a batch that compaction removes. The old leader has an uncommitted record at that offset.
func TestCopyOfACompactedLogKnowsWhereEpochsBegin(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		a.put("committed", "v")
		b.catchUp(a)
		a.put("uncommitted", "v")
		elect(2, b, c)
		b.put("key", "old")
		b.put("key", "new")
		b.clean()
		c.catchUp(b)
		elect(3, c, a)
		a.catchUp(c)
		a.want(0, "committed", "key")
	})
}

// Compaction leaves no record of epoch 0. The returning replica has an uncommitted record of epoch 1 at an offset of epoch 0.
func TestCopyOfACompactedLogKnowsEpochZero(t *testing.T) {
	withReplicasInEpoch(t, 0, func(a, b, c *compactedReplica) {
		enableRules(a, b, c)
		a.put("key", "old")
		elect(1, b, a, c)
		b.put("uncommitted", "v")
		elect(2, a, b, c)
		a.put("key", "new")
		a.clean()
		c.catchUp(a)
		elect(3, c, a, b)
		b.catchUp(c)
		b.want(0, "key")
	})
}

func TestCopyThatBeganUnderTheOldRulesMeetsForeignGaps(t *testing.T) {
	withReplicas(t, func(a, b, c *compactedReplica) {
		a.put("deleted", "v")
		a.put("kept", "v")
		b.catchUp(a)
		a.put("deleted", "")
		a.daysPass()
		enableRules(a, b, c) // in the same leader epoch
		b.catchUp(a)
		b.want(1, "kept")
		b.wantReason(compaction.ForeignGap)
	})
}

func TestGapsOfTheOldRulesAreForeign(t *testing.T) {
	withReplicas(t, func(a, b, c *compactedReplica) {
		a.put("deleted", "v")
		a.put("kept", "v")
		b.catchUp(a)
		a.put("deleted", "")
		a.daysPass()
		enableRules(a, b, c)
		c.catchUp(a) // a first copy from one leader misses nothing
		c.want(0, "kept")
		elect(2, c, a, b)
		c.daysPassWith(a)
		b.catchUp(c)
		b.want(1, "kept")
		b.wantReason(compaction.ForeignGap)
	})
}

// A log without a state may have foreign gaps, until its cleaner has looked.
func TestFirstCleanFindsNoForeignGaps(t *testing.T) {
	withReplicas(t, func(a, b, c *compactedReplica) {
		a.put("deleted", "v")
		b.catchUp(a)
		a.put("key", "old")
		a.put("deleted", "")
		a.put("key", "new")
		enableRules(a, b, c)
		elect(2, a, b, c)
		a.daysPassWith(c)
		b.catchUp(a)
		b.want(0, "deleted", "-deleted", "key")
	})
}

// A consumer of a replica that was away reads the old value first. It needs delete.retention.ms to reach the tombstone.
func TestTombstoneOutlivesTheLastReplicasValueByTheRetention(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		a.put("deleted", "v")
		b.catchUp(a)
		a.put("deleted", "")
		a.daysPassWith(c)
		for range 4 {
			a.cleanWith(b, c)
		}
		for _, r := range []*compactedReplica{a, b, c} {
			r.want(0, "-deleted")
		}
		time.Sleep(deleteRetention)
		a.cleanWith(b, c)
		for _, r := range []*compactedReplica{a, b, c} {
			r.want(0)
		}
	})
}

// The fetcher's goroutine serves all partitions of a leader. A hold ends for all of them at once.
func TestFollowerThatKeepsUpStoresNothingWhileItFetches(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		a.put("deleted", "")
		a.daysPassWith(b)
		c.catchUp(a)
		c.catchUp(a)
		before := b.log.Load().Compaction()
		if b.catchUp(a); b.log.Load().Compaction() != before {
			t.Errorf("the state has changed from %+v to %+v", before, b.log.Load().Compaction())
		}
		a.daysPassWith(b, c)
		b.want(0)
	})
}

// A fetcher holds its own lock while it asks for the position, so the partition must not call the fetcher under the role lock.
func TestFetcherHearsOfTheRulesWithoutTheRoleLock(t *testing.T) {
	withReplicas(t, func(_, b, _ *compactedReplica) {
		unlocked := false
		resend := func() {
			if unlocked = b.role.TryRLock(); unlocked {
				b.role.RUnlock()
			}
		}
		b.following.Load().resendPosition.Store(&resend)
		if enableRules(b); !unlocked {
			t.Error("the fetcher was not called, or was called under the role lock")
		}
	})
}

// copyWithGap gives a replica a log as a restore or an earlier copy leaves it: with a gap in the active segment.
func (r *compactedReplica) copyWithGap(compact bool) {
	log := r.log.Load()
	cfg := log.Config()
	cfg.SegmentBytes, cfg.MinCleanableRatio, cfg.Compact = 1<<20, 0.5, compact
	log.SetConfig(cfg)
	for i, offset := range []int64{0, 1, 1000} {
		params := protocol.BatchParams{BaseOffset: offset, LeaderEpoch: 1, BaseTimestamp: time.Now().UnixMilli()}
		if _, err := log.AppendAsFollower(protocol.AppendBatch(nil, params, []protocol.Record{{Key: fmt.Append(nil, "key", i), Value: []byte("v")}}), 1); err != nil {
			r.t.Fatal(err)
		}
	}
}

func TestFirstCopyPassesAForeignGapInTheActiveSegment(t *testing.T) {
	for _, compact := range []bool{true, false} {
		withReplicas(t, func(a, b, _ *compactedReplica) {
			a.copyWithGap(compact)
			b.setConfig(a.log.Load().Config())
			enableRules(a, b)
			elect(2, a, b)
			a.logs.Clean(time.Now())
			b.fetch(a)
			elect(3, a, b)
			b.catchUp(a)
			b.want(0, "key0", "key1", "key2")
		})
	}
}

// segmentio/kafka-go panics at two empty batches in a row.
func TestConsumersDoNotGetTheEmptyBatchesOfLeaderEpochs(t *testing.T) {
	withRules(t, func(a, _, _ *compactedReplica) {
		cfg := a.log.Load().Config()
		cfg.SegmentBytes = 1000
		a.setConfig(cfg)
		for epoch := int32(1); epoch < 6; epoch++ {
			elect(epoch, a)
			if a.put("hot", "v"); epoch == 2 {
				a.put("cold", "v")
			}
		}
		for range 20 {
			a.put("hot", "v")
		}
		a.clean()
		var keys int32
		for offset := int64(0); offset < a.Snapshot().HighWatermark; {
			data, next, err := a.ReadBytes(nil, offset, 1<<20)
			if err != nil || next <= offset {
				t.Fatalf("from %d to %d: %v", offset, next, err)
			}
			for b, rest, err := protocol.NextBatch(data); err == nil; b, rest, err = protocol.NextBatch(rest) {
				if keys += b.Count(); b.Count() == 0 {
					t.Errorf("an empty batch at %d", b.BaseOffset())
				}
			}
			offset = next
		}
		if got := a.keys(); keys < 2 || keys > 20 || !slices.Contains(got, "cold") {
			t.Errorf("%d records, with the keys %q", keys, got)
		}
	})
}

// The follower copies less than a segment, and nothing more is written.
func TestReturnOfAReplicaEndsItsHoldOnAQuietTopic(t *testing.T) {
	withRules(t, func(a, b, c *compactedReplica) {
		cfg := b.log.Load().Config()
		cfg.SegmentBytes, cfg.MinCleanableRatio = 1<<20, 0.99
		b.setConfig(cfg)
		a.put("deleted", "v")
		b.catchUp(a)
		a.put("deleted", "")
		a.daysPassWith(c)
		for range 3 {
			for _, r := range []*compactedReplica{b, c} {
				r.catchUp(a)
				r.logs.Clean(time.Now())
				r.catchUp(a)
			}
			a.logs.Clean(time.Now())
			time.Sleep(deleteRetention)
		}
		a.want(0)
		if holds, _ := a.compactionHolds(); len(holds) > 0 {
			t.Errorf("the holds are %+v", holds)
		}
	})
}

func TestLeaderThatDoesNotCompactIsNamed(t *testing.T) {
	withRules(t, func(a, b, _ *compactedReplica) {
		a.put("deleted", "")
		for cleans := 1; cleans <= 4; cleans++ {
			a.put("filler", "v")
			b.catchUp(a)
			b.logs.AwaitIdle()
			b.logs.Clean(time.Now())
			b.catchUp(a)
			holds, _ := a.compactionHolds()
			if named := slices.ContainsFunc(holds, func(h CompactionHold) bool { return h.Replica == 1 && h.InISR }); named != (cleans > 2) {
				t.Errorf("after %d cleans of the follower, the holds are %+v", cleans, holds)
			}
		}
		a.logs.Clean(time.Now())
		if holds, _ := a.compactionHolds(); slices.ContainsFunc(holds, func(h CompactionHold) bool { return h.Replica == 1 }) {
			t.Errorf("after the leader's clean, the holds are %+v", holds)
		}
	})
}

func TestLinkGetsTheEmptyLastBatchOfAProducer(t *testing.T) {
	withRules(t, func(a, _, _ *compactedReplica) {
		params := protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli(), Producer: &protocol.Producer{ID: 7}}
		a.append(protocol.AppendBatch(nil, params, []protocol.Record{{Key: []byte("key"), Value: []byte("v")}}))
		a.put("key", "v")
		a.clean()
		for buildsLog, want := range map[bool]int64{true: 7, false: -1} {
			res, err := a.Read(ReadOptions{MaxBytes: 1, MinOneBatch: true, CurrentLeaderEpoch: NoEpoch, LastFetchedEpoch: NoEpoch, ReplicaID: -1, BuildsLog: buildsLog})
			if err != nil {
				t.Fatal(err)
			}
			if data, _, err := appendWhole(nil, &res.Slice, 0); err != nil || protocol.Batch(data).ProducerID() != want {
				t.Errorf("BuildsLog=%v: the first batch is not of producer %d: %v", buildsLog, want, err)
			}
		}
	})
}
