package reconcile

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/tests/tiertest"
)

func searchAll(t *testing.T, p *tiertest.Partition, q partitionsQuestion, timeLeft time.Duration) []txn.Trail {
	t.Helper()
	producers, err := producersOf(p.Partition, nil)
	if err != nil {
		t.Fatal(err)
	}
	trails, err := q.findTrails(t.Context(), p.Partition, p.End(), producers, time.Now().Add(timeLeft))
	if err != nil {
		t.Fatal(err)
	}
	return trails
}

func TestSearchGoesFarOnlyWithTimeAndNeed(t *testing.T) {
	p := tiertest.New(t, tiertest.Options{}).Partition(0)
	p.Begin(7)
	p.Abort(7) // at the time 1001
	p.Fill(200, 180<<10)
	for name, c := range map[string]struct {
		link     string
		sinceMs  int64
		timeLeft time.Duration
		trails   int
	}{
		"the marker matters":                       {sinceMs: 1000, timeLeft: time.Hour, trails: 1},
		"the time is up":                           {sinceMs: 1000},
		"the marker is older than the transaction": {sinceMs: 1002, timeLeft: time.Hour},
		"a cutover must not depend on its speed":   {sinceMs: 1000, timeLeft: time.Hour, link: "source"},
	} {
		q := partitionsQuestion{Scope: Scope{Link: c.link}, Producers: map[int64]horizon{7: {Ms: c.sinceMs}}}
		if got := searchAll(t, p, q, c.timeLeft); len(got) != c.trails {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

func TestUnreadRecordsMayHaveAMarker(t *testing.T) {
	p := tiertest.New(t, tiertest.Options{}).Partition(0)
	p.Fill(30, 10)
	p.Begin(7)
	p.Offload(20) // the disk begins at the time 1020
	for restoredMs, want := range map[int64]bool{1010: false, 1020: false, 1021: true} {
		q := partitionsQuestion{Producers: map[int64]horizon{7: {Ms: endOfTime, RestoredMs: restoredMs}}}
		if got := searchAll(t, p, q, time.Hour); want != (len(got) == 1 && got[0].Unmarked) {
			t.Errorf("a commit that began at %d: %+v", restoredMs, got)
		}
	}
}
