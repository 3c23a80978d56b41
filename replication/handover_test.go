package replication

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// movingTo2 is a partition with one replica on broker 1, which a reassignment moves to broker 2.
// min.insync.replicas is 2. The clock is what the test makes of elapsed.
func movingTo2(t *testing.T, isr ...int32) (p *Partition, elapsed *time.Duration) {
	p, elapsed = ledBy1(t, 1), new(time.Duration)
	p.env.elapsed = func() time.Duration { return *elapsed }
	p.setMinISR(2)
	part := &metadata.Partition{Leader: 1, Replicas: []int32{2, 1}, ISR: isr, Adding: []int32{2}, Removing: []int32{1}}
	if _, err := p.assign(assignment{leader: 1, leaderEpoch: 1, partitionEpoch: 2, replicas: part.Replicas, isr: isr, moving: part}); err != nil {
		t.Fatal(err)
	}
	return p, elapsed
}

func mustFollow(t *testing.T, p *Partition, id int32, offset int64) {
	t.Helper()
	if err := follow(p, id, offset); err != nil {
		t.Fatal(err)
	}
}

func TestAddingReplicaDoesNotStopTheHighWatermark(t *testing.T) {
	p, _ := movingTo2(t, 1)
	produce(t, p, 3)
	if s := p.Snapshot(); s.HighWatermark != 3 || p.Writable() != nil || s.RequiredISR != 1 {
		t.Errorf("%+v, acks=all: %v", s, p.Writable())
	}
	if _, asks := p.proposal(); asks || p.NeedsConfirmation() {
		t.Error("the handover began before the new replica was in the ISR")
	}
}

func TestLeaderAsksToBeRemovedWhenDrained(t *testing.T) {
	p, elapsed := movingTo2(t, 1, 2)
	produce(t, p, 3) // acknowledged with acks=1
	mustFollow(t, p, 2, 0)
	if ch, asks := p.proposal(); asks || !p.NeedsConfirmation() {
		t.Fatalf("while the follower lacks records: proposal %+v, acks=1 waits: %v", ch, p.NeedsConfirmation())
	}
	if _, err := p.Check(nil, AppendOptions{Acks: 1}); !errors.Is(err, ErrHandover) {
		t.Fatalf("an append to a sealed leader: %v", err)
	}
	*elapsed = longestSeal
	produce(t, p, 2) // not acknowledged before it is committed
	mustFollow(t, p, 2, 3)
	ch, asks := p.proposal()
	if !asks || !ch.Drained || !slices.Equal(isrIDs(ch.NewISR), []int32{1, 2}) {
		t.Fatalf("proposal %+v, %v", ch, asks)
	}
	if _, err := p.assign(assignment{leader: 2, leaderEpoch: 2, partitionEpoch: 3, replicas: []int32{2}, isr: []int32{2}}); err != nil {
		t.Fatal(err)
	}
	if !p.NeedsConfirmation() {
		t.Error("a write that raced with the change of leader is acknowledged")
	}
}

func TestHandoverDoesNotBlockWritersForAStalledFollower(t *testing.T) {
	p, elapsed := movingTo2(t, 1, 2)
	produce(t, p, 3)
	for _, step := range []struct {
		at    time.Duration
		waits bool
	}{{0, true}, {time.Second, false}, {4 * time.Second, false}, {5 * time.Second, true}, {6 * time.Second, true}, {7 * time.Second, false}} {
		*elapsed = step.at
		if ch, asks := p.proposal(); asks || p.NeedsConfirmation() != step.waits {
			t.Fatalf("at %v: proposal %+v, acks=1 waits: %v", step.at, ch, p.NeedsConfirmation())
		}
	}
}

// The controller may have another min.insync.replicas than the leader, and keep the leader.
func TestRejectedHandoverIsNotRepeatedAtOnce(t *testing.T) {
	p, elapsed := movingTo2(t, 1, 2)
	mustFollow(t, p, 2, 0)
	ch, _ := p.proposal()
	p.committed(ch, metadata.ISRResult{Leader: 1, LeaderEpoch: 1, PartitionEpoch: 2, ISR: []int32{1, 2}})
	if _, asks := p.proposal(); !ch.Drained || asks || p.NeedsConfirmation() {
		t.Fatalf("after %+v: asks again %v, acks=1 waits: %v", ch, asks, p.NeedsConfirmation())
	}
	*elapsed = 4 * time.Second
	if ch, _ := p.proposal(); !ch.Drained {
		t.Error("the leader never asks again")
	}
}

func TestAFullLeaderWaitsForFollowersThatAreAllBeingMoved(t *testing.T) {
	p := ledBy1(t, 1, 2)
	part := &metadata.Partition{Leader: 1, Replicas: []int32{1, 3, 2}, ISR: []int32{1, 2}, Adding: []int32{3}, Removing: []int32{2}}
	if _, err := p.assign(assignment{leader: 1, leaderEpoch: 1, partitionEpoch: 2, replicas: part.Replicas, isr: part.ISR, moving: part}); err != nil {
		t.Fatal(err)
	}
	produce(t, p, 3)
	mustFollow(t, p, 2, 0)
	degrade(t, p, metadata.DiskFull, metadata.Healthy, metadata.Healthy)
	if ch, asks := p.proposal(); asks {
		t.Fatalf("while the follower lacks records: %+v", ch)
	}
	mustFollow(t, p, 2, 3)
	if ch, _ := p.proposal(); !ch.Drained {
		t.Errorf("%+v", ch)
	}
}

func TestSealLapsesWithoutAController(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := movingTo2(t, 1, 2)
		began := time.Now()
		p.env.elapsed = func() time.Duration { return time.Since(began) }
		mustFollow(t, p, 2, 0)
		p.proposal()
		time.Sleep(time.Second) // simulated time
		for acks, want := range map[int16]error{0: nil, 1: ErrHandover, -1: ErrHandover} {
			if _, err := p.Append(batchOf(1, "v"), AppendOptions{Acks: acks, Version: 13}); !errors.Is(err, want) {
				t.Errorf("acks %d: %v", acks, err)
			}
		}
		p.AwaitHandover(t.Context())
		if produce(t, p, 1); time.Since(began) != longestSeal || !p.NeedsConfirmation() {
			t.Errorf("the seal lasted %v; acks=1 waits: %v", time.Since(began), p.NeedsConfirmation())
		}
	})
}

func TestWaitThatBeginsAfterTheSwitchKnowsWhatWasCommitted(t *testing.T) {
	p := ledBy1(t, 1, 2)
	in := p.leadership.Load().tenure
	produce(t, p, 1)
	produce(t, p, 1)
	mustFollow(t, p, 2, 1)
	mustAssign(t, p, 2, 2, 1, 2)
	for end, want := range map[int64]error{1: nil, 2: kerr.NotLeaderForPartition} {
		var w ProduceWait
		if err := w.Err(w.AddAppended(Appended{p, in, end})); !errors.Is(err, want) {
			t.Errorf("records below %d: %v", end, err)
		}
	}
}

func TestStopBelowMinISRRejectsOnlyAcksAll(t *testing.T) {
	p := ledBy1(t, 1, 2, 3)
	p.setMinISR(2)
	m := &Manager{env: *p.env}
	const epoch = 7 // of all brokers in ledBy1
	m.PrepareStop(t.Context(), 2, epoch)
	m.PrepareStop(t.Context(), 3, epoch-1) // has restarted since
	produce(t, p, 1)
	m.PrepareStop(t.Context(), 3, epoch)
	for acks, want := range map[int16]error{0: nil, 1: nil, -1: kerr.NotEnoughReplicas} {
		if _, err := p.Append(batchOf(1, "v"), AppendOptions{Acks: acks, Version: 13}); !errors.Is(err, want) {
			t.Errorf("acks %d: %v", acks, err)
		}
	}
}

func TestHandoverWaitsWhileASlowFollowerAdvances(t *testing.T) {
	p, elapsed := movingTo2(t, 1, 2)
	const records = 10
	for range records {
		produce(t, p, 1)
	}
	for offset := range int64(records + 1) {
		mustFollow(t, p, 2, offset)
		ch, _ := p.proposal()
		if _, err := p.Check(nil, AppendOptions{Acks: 1}); !errors.Is(err, ErrHandover) || ch.Drained != (offset == records) {
			t.Fatalf("after %v: proposal %+v, an append: %v", *elapsed, ch, err)
		}
		*elapsed += time.Second
	}
}

func TestStopWaitsWhileASlowFollowerAdvances(t *testing.T) {
	const records = 10
	for fetched, want := range map[int64]time.Duration{records: 10 * time.Second, 7: 7*time.Second + longestSeal} {
		synctest.Test(t, func(t *testing.T) {
			p, began := ledBy1(t, 1, 2), time.Now()
			for range records {
				produce(t, p, 1)
			}
			for offset := range fetched + 1 {
				time.AfterFunc(time.Duration(offset)*time.Second, func() { mustFollow(t, p, 2, offset) })
			}
			left := awaitDrained(t.Context(), map[*Partition]int64{p: records})
			if took := time.Since(began).Round(time.Second); left != records-fetched || took != want {
				t.Errorf("with %d fetched records, %d are left after %v", fetched, left, took)
			}
		})
	}
}

func TestAStoppingLeaderKeepsItsLastFollowerInTheISR(t *testing.T) {
	for _, stops := range []bool{false, true} {
		p := ledBy1(t, 1, 2)
		produce(t, p, 3)
		mustFollow(t, p, 2, 0)
		p.env.stops.own.Store(stops)
		p.env.elapsed = func() time.Duration { return time.Hour }
		if ch, shrinks := p.proposal(); shrinks == stops {
			t.Errorf("the leader stops: %v; proposal %+v", stops, ch)
		}
	}
}
