package etcdembed

import (
	"context"
	"errors"
	"slices"
	"sync"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/lease"
	"go.etcd.io/etcd/server/v3/storage/backend"
	"go.uber.org/zap"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// leaseAt returns a member's copy of a lease; nil if it was revoked.
func leaseAt(t *testing.T, s *Store, id metadata.LeaseID) *lease.Lease {
	t.Helper()
	server := s.server.Server
	for tries := 0; server.LinearizableReadNotify(t.Context()) != nil; tries++ {
		if tries == 5 {
			t.Fatal("the members have no leader")
		}
	}
	mu := addressAt[sync.RWMutex](server, "lessor.mu")
	mu.RLock()
	defer mu.RUnlock()
	return (*addressAt[map[lease.LeaseID]*lease.Lease](server, "lessor.leaseMap"))[lease.LeaseID(id)]
}

// TestDeposedLeaderRevokesNothing: a member reports a lease as expired and is a follower by the
// time that it acts, as after a pause. That lease stays. One that nobody renews still ends.
func TestDeposedLeaderRevokesNothing(t *testing.T) {
	testutil.OnlyInFull(t, "waits for the elections and timeouts of several etcd members")
	t.Parallel()
	stores := openMembers(t, 3, 100*time.Millisecond, 2*time.Second)
	woken := stores[slices.IndexFunc(stores, func(s *Store) bool { return s.server.Server.Leader() != s.server.Server.MemberID() })]
	healthy, err := woken.Grant(t.Context(), time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	*addressAt[chan []*lease.Lease](woken.server.Server, "lessor.expiredC") <- []*lease.Lease{leaseAt(t, woken, healthy)}
	dead, err := woken.Grant(t.Context(), time.Second)
	if err != nil {
		t.Fatal(err)
	}
	for began := time.Now(); leaseAt(t, woken, dead) != nil; time.Sleep(50 * time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("a lease that nobody renews does not expire")
		}
	}
	if leaseAt(t, woken, healthy) == nil {
		t.Error("a member that does not lead had a lease revoked")
	}
}

// TestExpiryWaitsForAMajority: the member still takes itself for the leader when it finds a lease expired.
func TestExpiryWaitsForAMajority(t *testing.T) {
	for name, c := range map[string]struct {
		learns  func(lease.Lessor) error
		revoked int
	}{
		"it leads":       {func(lease.Lessor) error { return nil }, 1},
		"nobody answers": {func(lease.Lessor) error { return errors.New("timed out") }, 0},
		"deposed":        {func(l lease.Lessor) error { l.Demote(); return nil }, 0},
		"elected again":  {func(l lease.Lessor) error { l.Demote(); l.Promote(0); return nil }, 0},
	} {
		t.Run(name, func(t *testing.T) {
			db := backend.NewDefaultBackend(zap.NewNop(), t.TempDir()+"/db")
			defer db.Close()
			lessor := lease.NewLessor(zap.NewNop(), db, nil, lease.LessorConfig{})
			defer lessor.Stop()
			l, err := lessor.Grant(1, 3600)
			if err != nil {
				t.Fatal(err)
			}
			lessor.Promote(-2 * time.Hour) // it stood still for that long
			e := expiry{revoke: make(chan []*lease.Lease, 1), catchUp: func(context.Context) error { return c.learns(lessor) }}
			if e.passOn(t.Context(), []*lease.Lease{l}); len(e.revoke) != c.revoked {
				t.Errorf("%d revocations, want %d", len(e.revoke), c.revoked)
			}
		})
	}
}
