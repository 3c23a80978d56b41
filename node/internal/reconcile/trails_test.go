package reconcile

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/coordinator/txn"
	"github.com/gregor-broker/gregor/internal/tests/tiertest"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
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

func TestSearchIsCompleteOnlyWithProof(t *testing.T) {
	p := tiertest.New(t, tiertest.Options{}).Partition(0)
	p.Fill(30, 10)
	p.Begin(7) // with sequence number 0
	params := protocol.BatchParams{BaseTimestamp: 1031, Transactional: true, Producer: &protocol.Producer{ID: 8, BaseSequence: 5}}
	if _, err := p.Append(protocol.AppendBatch(nil, params, []protocol.Record{{}}), replication.AppendOptions{Acks: 1, Version: 11}); err != nil {
		t.Fatal(err)
	}
	p.Offload(20)
	for name, c := range map[string]struct {
		producer, receipt int64
		timeLeft          time.Duration
		complete          bool
	}{
		"the epoch's first batch needs no time": {producer: 7, complete: true},
		"a receipt nearby needs no time":        {producer: 8, receipt: 30, complete: true},
		"the receipt is on the disk":            {producer: 8, receipt: 20, timeLeft: time.Hour, complete: true},
		"the time is up":                        {producer: 8, receipt: 20},
		"the receipt has left the disk":         {producer: 8, receipt: 19, timeLeft: time.Hour},
		"the first batch has left the disk":     {producer: 8, timeLeft: time.Hour},
	} {
		h := horizon{Ms: 1025}
		if c.receipt > 0 {
			h.Receipts = []txn.Receipt{{Log: txn.LogID{Topic: p.TopicID()}, End: txn.Position{LeaderEpoch: p.Snapshot().LeaderEpoch, Offset: c.receipt}}}
		}
		got := searchAll(t, p, partitionsQuestion{Producers: map[int64]horizon{c.producer: h}}, c.timeLeft)
		if len(got) != 1 || got[0].Whole || got[0].CoversStart != c.complete {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
