package etcdembed

import (
	"sync"
	"testing"
	"time"
)

// awaitTicks waits for n ticks that no other tick follows within gap.
func awaitTicks(t *testing.T, s *Store, gap time.Duration, n int) {
	t.Helper()
	mu, latest := *addressAt[*sync.RWMutex](s.server.Server, "r.tickMu"), addressAt[time.Time](s.server.Server, "r.latestTickTs")
	var last time.Time
	for poll, limit := time.Tick(time.Millisecond), time.After(time.Minute); n > 0; {
		select {
		case <-poll:
		case <-limit:
			t.Fatalf("%d more ticks with a gap of %v were expected", n, gap)
		}
		mu.RLock()
		if !latest.Equal(last) && time.Since(*latest) >= gap {
			last, n = *latest, n-1
		}
		mu.RUnlock()
	}
}

func TestSingleMemberRestsUntilTheQuorumGrows(t *testing.T) {
	t.Parallel()
	q := &testQuorum{t: t}
	m := q.member("1")
	first := q.open(m)[0]
	awaitTicks(t, first, 10*m.Tick, 1)
	if err := put(t, first, "a", 1); err != nil || first.LeaderChanges() != 0 {
		t.Fatalf("%v, and %d changes of the leader", err, first.LeaderChanges())
	}
	second := q.open(q.member("2"))[0]
	q.wantVoters(first, "1", "2")
	awaitTicks(t, first, 0, 10)

	if second.server.Server.Leader() != second.server.Server.MemberID() {
		if err := first.server.Server.MoveLeader(t.Context(), uint64(first.server.Server.MemberID()), uint64(second.server.Server.MemberID())); err != nil {
			t.Fatal(err)
		}
	}
	for poll, limit := time.Tick(time.Millisecond), time.Now().Add(time.Minute); first.LeaderChanges() == 0; {
		if (<-poll).After(limit) {
			t.Fatal("the new leader was not counted")
		}
	}
}
