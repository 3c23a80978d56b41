package replication

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

// degrade makes the leader's image one in which brokers 1 to 3 are marked with these reasons. It returns
// a function that says whether the partition has asked for a look at its ISR since the last call.
func degrade(t *testing.T, p *Partition, reasons ...metadata.Degradation) (invited func() bool) {
	t.Helper()
	kvs := []metadata.KV{{Key: metadata.ClusterKey, ModRevision: 1, Value: fmt.Appendf(nil, `{"v":1,"features":{%q:1}}`, metadata.ElectionFeature)}}
	for i, reason := range reasons {
		kvs = append(kvs,
			metadata.KV{Key: fmt.Sprint("brokers/reg/", i+1), ModRevision: 1, Value: fmt.Appendf(nil, `{"v":1,"degraded":%q}`, reason)},
			metadata.KV{Key: fmt.Sprint("brokers/epoch/", i+1), ModRevision: 7, Value: []byte(`{"v":1}`)})
	}
	img, err := metadata.FromKVs(kvs, 7)
	if err != nil {
		t.Fatal(err)
	}
	var asked atomic.Bool
	p.env.degraded, p.env.mayGrow = new(atomic.Pointer[metadata.Image]), func(*Partition) { asked.Store(true) }
	p.env.degraded.Store(img)
	return func() bool { return asked.Swap(false) }
}

func TestDegradedFollowerLeavesWhenItHoldsUpWrites(t *testing.T) {
	const ok, stalled = metadata.Healthy, metadata.Stalled
	for _, tc := range []struct {
		minISR  int32
		reasons []metadata.Degradation
		want    []int32
	}{
		{2, []metadata.Degradation{ok, ok, stalled}, []int32{1, 2}},
		{2, []metadata.Degradation{ok, metadata.InMaintenance, metadata.DiskFull}, []int32{1, 2}},
		{1, []metadata.Degradation{ok, stalled, metadata.DiskFull}, []int32{1}},
		{3, []metadata.Degradation{ok, ok, stalled}, nil},
		{2, []metadata.Degradation{ok, stalled, stalled}, nil},
		{1, []metadata.Degradation{stalled, stalled, stalled}, nil},
		{1, []metadata.Degradation{ok, ok, metadata.InMaintenance}, nil},
	} {
		t.Run(fmt.Sprint(tc.minISR, tc.reasons), func(t *testing.T) {
			p := ledBy1(t, 1, 2, 3)
			p.setMinISR(tc.minISR)
			invited := degrade(t, p, tc.reasons...)
			if ch, asks := p.proposal(); asks {
				t.Fatalf("nothing waits, and the leader proposes %+v", ch)
			}
			produce(t, p, 1)
			ch, asks := p.proposal()
			if asks != invited() || !slices.Equal(isrIDs(ch.NewISR), tc.want) {
				t.Errorf("proposal %+v, want %v", ch, tc.want)
			}
		})
	}
}

func TestDegradedFollowerJoinsOnlyASmallISR(t *testing.T) {
	for minISR, joins := range map[int32]bool{1: false, 2: true} {
		p := ledBy1(t, 1, 2)
		p.setMinISR(minISR)
		if _, err := p.assign(assignment{leader: 1, leaderEpoch: 1, partitionEpoch: 2, replicas: []int32{1, 2}, isr: []int32{1}}); err != nil {
			t.Fatal(err)
		}
		degrade(t, p, metadata.Healthy, metadata.Stalled)
		mustFollow(t, p, 2, 0)
		if _, asks := p.proposal(); asks != joins {
			t.Errorf("min.insync.replicas=%d: joins: %v", minISR, asks)
		}
	}
}

func TestLeaderWithASuccessorAsksWhenDrained(t *testing.T) {
	for name, begin := range map[string]func(*Partition){
		"maintenance": func(p *Partition) { degrade(t, p, metadata.InMaintenance, metadata.Healthy) },
		"full":        func(p *Partition) { degrade(t, p, metadata.DiskFull, metadata.InMaintenance) },
		"giving back": func(p *Partition) {
			p.assign(assignment{leader: 1, leaderEpoch: 1, partitionEpoch: 2, replicas: []int32{2, 1}, isr: []int32{1, 2}, givingBack: true})
		},
	} {
		p := ledBy1(t, 1, 2)
		produce(t, p, 3) // acknowledged with acks=1
		mustFollow(t, p, 2, 0)
		begin(p)
		if ch, asks := p.proposal(); asks || !p.NeedsConfirmation() {
			t.Fatalf("%s, while the follower lacks records: proposal %+v, acks=1 waits: %v", name, ch, p.NeedsConfirmation())
		}
		mustFollow(t, p, 2, 3)
		if ch, _ := p.proposal(); !ch.Drained {
			t.Errorf("%s: proposal %+v", name, ch)
		}
	}
}

func TestFullFollowerThatHasToStayStopsProducers(t *testing.T) {
	for minISR, rejects := range map[int32]bool{1: false, 2: true} {
		p := ledBy1(t, 1, 2)
		p.setMinISR(minISR)
		degrade(t, p, metadata.Healthy, metadata.DiskFull)
		_, err := p.Append(batchOf(1, "v"), AppendOptions{Acks: 1, Version: 13})
		if full, ok := errors.AsType[*storage.FullError](err); ok != rejects || ok && full.Broker != 2 || !ok && err != nil {
			t.Errorf("min.insync.replicas=%d: %v", minISR, err)
		}
	}
}

func TestUnreachableFollowerIsInTheISRWhileItKeepsUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := ledBy1(t, 1, 2)
		invited := degrade(t, p, metadata.Healthy, metadata.Unreachable)
		mustFollow(t, p, 2, 0)
		for offset := range int64(3) {
			time.Sleep(time.Minute)
			produce(t, p, 1)
			time.Sleep(100 * time.Millisecond)
			if ch, asks := p.proposal(); asks || invited() {
				t.Fatalf("the follower keeps up, and the leader proposes %+v", ch)
			}
			mustFollow(t, p, 2, offset+1)
		}

		produce(t, p, 1)
		time.Sleep(time.Second)
		ch, _ := p.proposal()
		if !invited() || !slices.Equal(isrIDs(ch.NewISR), []int32{1}) {
			t.Fatalf("a write has waited for a second, and the leader proposes %+v", ch)
		}
		p.committed(ch, metadata.ISRResult{LeaderEpoch: 1, PartitionEpoch: 2, ISR: []int32{1}})

		mustFollow(t, p, 2, 4)
		if ch, _ := p.proposal(); len(ch.NewISR) != 2 {
			t.Errorf("the follower has caught up, and the leader proposes %+v", ch)
		}
	})
}

func TestUnreachableFollowerThatKeepsUpMakesAFullOneDispensable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := ledBy1(t, 1, 2, 3)
		p.setMinISR(2)
		degrade(t, p, metadata.Healthy, metadata.DiskFull, metadata.Unreachable)
		mustFollow(t, p, 3, 0)
		produce(t, p, 1)
		if ch, _ := p.proposal(); !slices.Equal(isrIDs(ch.NewISR), []int32{1, 3}) {
			t.Errorf("proposal %+v", ch)
		}
	})
}

func TestDeleteRecordsWaitsForADegradedMemberOfTheISR(t *testing.T) {
	p := ledBy1(t, 1, 2)
	produce(t, p, 3)
	mustFollow(t, p, 2, 3)
	degrade(t, p, metadata.Healthy, metadata.Stalled)
	if _, err := p.DeleteRecords(3); err != nil || len(p.leadership.Load().lows) != 1 {
		t.Fatalf("the deletion does not wait for a follower that may be elected: %v", err)
	}
	produce(t, p, 1)
	ch, _ := p.proposal()
	p.committed(ch, metadata.ISRResult{LeaderEpoch: 1, PartitionEpoch: 2, ISR: []int32{1}})
	if len(p.leadership.Load().lows) != 0 {
		t.Error("the deletion still waits after the follower has left the ISR")
	}
}

func TestDegradedFollowerLeavesWhenItHoldsUpAShadow(t *testing.T) {
	for name, wait := range map[string]func(*testShadow){
		"switch":    func(s *testShadow) { s.become(metadata.LinkFrozen, 1001) },
		"empty log": func(s *testShadow) { s.rebase(1001, 25, 30, NoEpoch) },
	} {
		s := newShadow(t, 1, 2, 3)
		s.mustGet(5, 3)
		s.fetchedBy(2, 5, 3)
		s.fetchedBy(3, 5, 3)
		invited := degrade(t, s.Partition, metadata.Healthy, metadata.Healthy, metadata.Stalled)
		if s.become(metadata.LinkShadow, 1001); invited() {
			t.Errorf("%s: nothing waits yet", name)
		}
		wait(s)
		if ch, _ := s.proposal(); !invited() || !slices.Equal(isrIDs(ch.NewISR), []int32{1, 2}) {
			t.Errorf("%s: proposal %+v", name, ch)
		}
	}
}
