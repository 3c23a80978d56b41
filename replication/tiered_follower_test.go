package replication

import (
	"context"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

func TestAFollowerAdoptsALogStartOnlyAsFarAsItsTierKeyAllows(t *testing.T) {
	p := ledBy1(t, 1, 2)
	if _, err := p.assign(assignment{leader: 2, leaderEpoch: 9, partitionEpoch: 9, replicas: []int32{1, 2}, isr: []int32{1, 2}}); err != nil {
		t.Fatal(err)
	}
	expect := func(start int64, err error) {
		t.Helper()
		if got := p.log.Load().LogStartOffset(); got != start || err != nil {
			t.Errorf("the log starts at %d, want %d: %v", got, start, err)
		}
	}
	b := batchOf(10, "v")
	protocol.Batch(b).SetLeaderEpoch(9)
	expect(0, p.setTier(&metadata.Tier{Tiered: true, End: 2}))
	expect(2, p.take(9, 0, &Fetched{Records: b, HighWatermark: 10, LogStart: 8}))
	expect(2, p.setTier(&metadata.Tier{Tiered: true, End: 8, Damaged: true}))
	expect(4, p.setTier(&metadata.Tier{Tiered: true, End: 8, LostStart: 4, LostEnd: 8}))
	expect(8, p.setTier(&metadata.Tier{Tiered: true, End: 9}))
}

func TestAFollowerKnowsWhetherItsLeaderHasAllItsRecords(t *testing.T) {
	p := ledBy1(t, 1, 2)
	expect := func(want bool, err error) {
		t.Helper()
		if got := p.leaderHasAllOf(p.log.Load(), 1); got != want || err != nil {
			t.Errorf("got %v, %v", got, err)
		}
	}
	_, err := p.assign(assignment{leader: 2, leaderEpoch: 9, partitionEpoch: 9, replicas: []int32{1, 2}, isr: []int32{1, 2}})
	expect(false, err)
	b := batchOf(10, "v")
	protocol.Batch(b).SetLeaderEpoch(9)
	expect(false, p.setTier(&metadata.Tier{Tiered: true, End: 8, Damaged: true}))
	expect(true, p.take(9, 0, &Fetched{Records: b, HighWatermark: 10}))
	expect(false, p.take(9, 10, &Fetched{HighWatermark: 10, LogStart: 4}))
}

// fixedProducers is a leader with one state of the producers.
type fixedProducers struct {
	Tiering
	snapshot []byte
}

func (f fixedProducers) LeadersProducers(context.Context, int32, ProducersRequest) ([]byte, error) {
	return f.snapshot, nil
}

func TestAFollowerClosesATransactionThatEndedBeforeItsLeadersStart(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	p := ledBy1(t, 1, 2)
	_, err := p.assign(assignment{leader: 2, leaderEpoch: 9, partitionEpoch: 9, replicas: []int32{1, 2}, isr: []int32{1, 2}})
	must(err)
	log := p.log.Load()
	none, err := log.ProducersAtStart(0)
	must(err)
	p.env.tiering = fixedProducers{snapshot: none}
	open := protocol.BatchParams{LeaderEpoch: 8, Producer: &protocol.Producer{ID: 7}, Transactional: true}
	must(p.take(9, 0, &Fetched{Records: protocol.AppendBatch(nil, open, []protocol.Record{{}}), HighWatermark: 1}))
	must(p.setTier(&metadata.Tier{Tiered: true, End: 1, Epoch: 8}))
	at, err := p.position(9)
	must(err)
	next := protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: 1, LeaderEpoch: 9}, []protocol.Record{{}})
	must(new(fetcher).handle(t.Context(), &followed{p: p, epoch: 9, at: at}, &Fetched{Records: next, HighWatermark: 2, LogStart: 1}))
	if log.LastStableOffset() != 2 || log.EpochAt(0) != 8 {
		t.Errorf("the last stable offset is %d, and the epoch before the start is %d", log.LastStableOffset(), log.EpochAt(0))
	}
}
