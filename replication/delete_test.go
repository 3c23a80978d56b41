package replication

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// replicaAt is the fetch of follower 2 from the log end, with its log start.
func replicaAt(tb testing.TB, p *Partition, logStart int64) {
	tb.Helper()
	o := from(p.Snapshot().LogEnd)
	o.ReplicaID, o.LogStart = 2, logStart
	res, err := p.Read(o)
	if err != nil {
		tb.Error(err)
	}
	res.Slice.Release()
}

func TestDeleteRecordsWaitsForReplicas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := ledBy1(t, 1, 2)
		produce(t, p, 5)
		replicaAt(t, p, 0)
		watcher := NewWatcher()
		watcher.Watch(p, BoundHighWatermark, nil)
		watcher.TakeReady(nil)

		wait, err := p.DeleteRecords(DeleteToHighWatermark)
		if err != nil {
			t.Fatal(err)
		}
		if len(watcher.TakeReady(nil)) != 1 {
			t.Error("readers must hear of the new log start with their next answer")
		}
		if _, err := p.Read(from(4)); !errors.Is(err, kerr.OffsetOutOfRange) {
			t.Error("the records are still readable:", err)
		}
		short, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		late, err := p.DeleteRecords(3) // below the log start: nothing to delete, everything to wait for
		if err != nil {
			t.Fatal(err)
		}
		if low, err := late.Wait(short); low != Unknown || !errors.Is(err, kerr.RequestTimedOut) {
			t.Error(low, err)
		}
		time.AfterFunc(time.Second, func() { replicaAt(t, p, 4) })
		time.AfterFunc(2*time.Second, func() { replicaAt(t, p, 5) })
		start := time.Now()
		if low, err := wait.Wait(t.Context()); low != 5 || err != nil || time.Since(start) != 2*time.Second {
			t.Error(low, err, time.Since(start))
		}
		p.mu.Lock()
		defer p.mu.Unlock()
		if len(p.leadership.Load().lows) != 0 {
			t.Error("waits stay linked")
		}
	})
}

// A replica whose broker is fenced is not waited for (Kafka: live replicas).
func TestDeleteRecordsDoesNotWaitForTheDead(t *testing.T) {
	p := ledBy1(t, 1, 2)
	produce(t, p, 5)
	replicaAt(t, p, 0)
	wait, err := p.DeleteRecords(2)
	if err != nil {
		t.Fatal(err)
	}
	p.env.brokerState = func(int32) (int64, bool) { return 7, false }
	p.reconsider()
	if low, err := wait.Wait(t.Context()); low != 2 || err != nil {
		t.Error(low, err)
	}
}

func TestDeleteRecordsFailsWithTheLeadership(t *testing.T) {
	for name, c := range map[string]struct {
		do   func(*Partition)
		want error
	}{
		"another leader": {func(p *Partition) { mustAssign(t, p, 2, 9, 1, 2) }, kerr.NotLeaderForPartition},
		"deleted":        {func(p *Partition) { p.retire(kerr.UnknownTopicOrPartition) }, kerr.UnknownTopicOrPartition},
	} {
		p := ledBy1(t, 1, 2)
		produce(t, p, 5)
		replicaAt(t, p, 0)
		wait, err := p.DeleteRecords(2)
		if err != nil {
			t.Fatal(err)
		}
		c.do(p)
		if low, err := wait.Wait(t.Context()); low != Unknown || !errors.Is(err, c.want) {
			t.Error(name, low, err)
		}
	}
}

func TestDeleteRecordsWithoutTime(t *testing.T) {
	p := ledBy1(t, 1)
	produce(t, p, 5)
	wait, err := p.DeleteRecords(2)
	if err != nil {
		t.Fatal(err)
	}
	over, cancel := context.WithCancel(t.Context())
	cancel()
	if low, err := wait.Wait(over); low != 2 || err != nil {
		t.Error("what is done already needs no time:", low, err)
	}
}

func TestEmptyFollowerWithoutAnEpochBeginsAtTheLeadersStart(t *testing.T) {
	leader := ledBy1(t, 1)
	produce(t, leader, 8)
	if _, err := leader.DeleteRecords(2); err != nil {
		t.Fatal(err)
	}
	if _, err := leader.assign(assignment{leader: 1, leaderEpoch: 2, partitionEpoch: 2, replicas: []int32{1, 2}, isr: []int32{1}}); err != nil {
		t.Fatal(err)
	}
	follower := ledBy1(t, 1, 2)
	mustAssign(t, follower, 2, 2, 1, 2)
	if err := follower.log.Load().TruncateFullyAndStartAt(5); err != nil {
		t.Fatal(err)
	}
	for _, wantDiverging := range []bool{true, false} {
		at, err := follower.position(2)
		if err != nil {
			t.Fatal(err)
		}
		o := from(at.Offset)
		o.ReplicaID, o.LogStart, o.LastFetchedEpoch = 2, at.LogStart, at.LastEpoch
		res, err := leader.Read(o)
		if res.Slice.Release(); err != nil || wantDiverging != (res.Diverging != nil) {
			t.Fatalf("a fetch from %d: %+v, %v", at.Offset, res, err)
		}
		if wantDiverging {
			if to, err := follower.truncate(2, *res.Diverging); to != 2 || err != nil {
				t.Fatal(to, err)
			}
		}
	}
}

// TestDeletedPastDiverges: DeleteRecords lets the leader's log begin within a batch, and a
// follower whose log ends right there has another past. It must not go on from the middle
// of the batch, nor stand still.
func TestDeletedPastDiverges(t *testing.T) {
	leader := ledBy1(t, 1)
	mustAssign(t, leader, 1, 2, 1)
	produce(t, leader, 1)
	produce(t, leader, 2)
	if _, err := leader.DeleteRecords(2); err != nil {
		t.Fatal(err)
	}
	mustAssign(t, leader, 1, 3, 1, 2)
	o := from(2)
	o.LastFetchedEpoch = 1
	if res, err := leader.Read(o); err != nil || res.Diverging != nil {
		t.Errorf("a consumer is sent to what it cannot read: %+v, %v", res.Diverging, err)
	} else {
		res.Slice.Release()
	}
	o.ReplicaID = 2
	res, err := leader.Read(o)
	if err != nil || res.Diverging == nil || *res.Diverging != (EpochEnd{Epoch: 1, EndOffset: 0}) {
		t.Errorf("a follower is told %+v, %v", res.Diverging, err)
	}
	res.Slice.Release()

	// The epochs of a log that Apache Kafka wrote begin with the log, and do not tell.
	batch, _, err := leader.ReadBytes(nil, 2, 1<<20)
	if err != nil {
		t.Fatal(err)
	}
	follower := ledBy1(t, 1, 2)
	produce(t, follower, 2)
	mustAssign(t, follower, 2, 3, 1, 2)
	got := Fetched{Records: batch, HighWatermark: 3, LogStart: 1}
	if err := follower.take(3, 2, &got); !errors.Is(err, kerr.OffsetOutOfRange) {
		t.Errorf("dropped what the leader has not deleted: %v", err)
	}
	got.LogStart = 2
	if err := follower.take(3, 2, &got); err != nil {
		t.Fatal(err)
	}
	if s := follower.Snapshot(); s.LogStart != 2 || s.HighWatermark != 3 || s.LogEnd != 3 {
		t.Errorf("%+v", s)
	}
	if have, _, err := follower.ReadBytes(nil, 2, 1<<20); err != nil || string(have) != string(batch) {
		t.Errorf("the follower has %q, %v", have, err)
	}
}

// A new leader's high watermark is the one that it had as a follower, and its predecessor may have committed more.
func TestDeleteRecordsAtANewLeader(t *testing.T) {
	p := ledBy1(t, 1, 2)
	produce(t, p, 2)
	replicaAt(t, p, 0)
	produce(t, p, 3)
	mustAssign(t, p, 2, 2, 1, 2)
	mustAssign(t, p, 1, 3, 1, 2)
	for before, want := range map[int64]error{DeleteToHighWatermark: kerr.LeaderNotAvailable, 5: kerr.LeaderNotAvailable, 2: nil, 6: kerr.OffsetOutOfRange} {
		if _, err := p.DeleteRecords(before); !errors.Is(err, want) {
			t.Errorf("before %d: %v, want %v", before, err, want)
		}
	}
	replicaAt(t, p, 0)
	if wait, err := p.DeleteRecords(DeleteToHighWatermark); err != nil || wait.target != 5 {
		t.Errorf("%+v, %v", wait, err)
	}
}

func TestDeleteRecordsBelowMinISRDoesNotWaitForTheHighWatermark(t *testing.T) {
	p := ledBy1(t, 1, 2)
	p.setMinISR(2)
	produce(t, p, 2)
	replicaAt(t, p, 0)
	produce(t, p, 3)
	if _, err := p.assign(assignment{leader: 1, leaderEpoch: 3, partitionEpoch: 30, replicas: []int32{1, 2}, isr: []int32{1}}); err != nil {
		t.Fatal(err)
	}
	if wait, err := p.DeleteRecords(DeleteToHighWatermark); err != nil || wait.target != 2 {
		t.Errorf("%+v, %v", wait, err)
	}
}

// A follower with a full disk stays in the ISR, and cannot fetch the last records until DeleteRecords has freed space.
func TestDeleteRecordsDoesNotWaitForAFollowerThatCannotCatchUp(t *testing.T) {
	p := ledBy1(t, 1, 2)
	produce(t, p, 2)
	produce(t, p, 3)
	mustAssign(t, p, 1, 3, 1, 2)
	mustFollow(t, p, 2, 2)
	if wait, err := p.DeleteRecords(DeleteToHighWatermark); err != nil || wait.target != 2 {
		t.Errorf("%+v, %v", wait, err)
	}
}
