package follow

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
)

func TestOnlyAnotherBatchContradicts(t *testing.T) {
	type change func(*protocol.BatchParams, *[]protocol.Record)
	summary := func(apply change) batchSummary {
		p := protocol.BatchParams{BaseOffset: 10, LeaderEpoch: 3, BaseTimestamp: 1000, LastOffsetDelta: 1, Transactional: true, Producer: &protocol.Producer{ID: 7}}
		records := []protocol.Record{{Value: []byte("a")}, {OffsetDelta: 1, Value: []byte("b")}}
		apply(&p, &records)
		return summarize(protocol.AppendBatch(nil, p, records))
	}
	original := summary(func(*protocol.BatchParams, *[]protocol.Record) {})
	for name, tc := range map[string]struct {
		change      change
		contradicts bool
	}{
		"a copy":                      {func(*protocol.BatchParams, *[]protocol.Record) {}, false},
		"a compacted record":          {func(_ *protocol.BatchParams, r *[]protocol.Record) { *r = (*r)[:1] }, false},
		"an emptied batch":            {func(p *protocol.BatchParams, r *[]protocol.Record) { p.Producer, *r = nil, nil }, false},
		"a delete horizon":            {func(p *protocol.BatchParams, _ *[]protocol.Record) { p.DeleteHorizon, p.BaseTimestamp = true, 9000 }, false},
		"no transactional flag":       {func(p *protocol.BatchParams, _ *[]protocol.Record) { p.Transactional = false }, false},
		"the batch after a gap":       {func(p *protocol.BatchParams, _ *[]protocol.Record) { p.BaseOffset = 12 }, false},
		"an overlapping batch":        {func(p *protocol.BatchParams, _ *[]protocol.Record) { p.BaseOffset = 11 }, true},
		"another epoch":               {func(p *protocol.BatchParams, _ *[]protocol.Record) { p.LeaderEpoch = 2 }, true},
		"another time":                {func(p *protocol.BatchParams, _ *[]protocol.Record) { p.BaseTimestamp++ }, true},
		"another value":               {func(_ *protocol.BatchParams, r *[]protocol.Record) { (*r)[1].Value = []byte("c") }, true},
		"another producer, compacted": {func(p *protocol.BatchParams, r *[]protocol.Record) { p.Producer.ID, *r = 8, (*r)[:1] }, true},
	} {
		if other := summary(tc.change); original.contradicts(other) != tc.contradicts || other.contradicts(original) != tc.contradicts {
			t.Errorf("%s: want %v for %+v and %+v", name, tc.contradicts, original, other)
		}
	}
}

// Some clients write the base sequence 0 without a producer id, and gregor's cleaner writes -1.
func TestSequenceWithoutAProducerContradictsNothing(t *testing.T) {
	records := []protocol.Record{{Value: []byte("a")}, {OffsetDelta: 1, Value: []byte("b")}}
	written := protocol.AppendBatch(nil, protocol.BatchParams{Producer: &protocol.Producer{ID: -1}}, records)
	if compacted := protocol.AppendBatch(nil, protocol.BatchParams{}, records[1:]); summarize(written).contradicts(summarize(compacted)) {
		t.Error("the compacted batch counts as another batch")
	}
}

func TestDamagedBatchContradictsNothing(t *testing.T) {
	whole := protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{Value: []byte("a")}})
	damaged := slices.Clone(whole)
	if damaged[len(damaged)-2] ^= 1; summarize(whole).contradicts(summarize(damaged)) {
		t.Error("the damaged batch counts as another batch")
	}
}
