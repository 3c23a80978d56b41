package forward

import (
	"testing"

	"github.com/gregor-broker/gregor/protocol"
)

func TestCompare(t *testing.T) {
	const offset = 40
	type batch struct {
		protocol.BatchParams
		records []protocol.Record
	}
	build := func(producer *protocol.Producer, change func(*batch)) protocol.Batch {
		b := batch{protocol.BatchParams{BaseOffset: offset, BaseTimestamp: 1000, Producer: producer}, []protocol.Record{
			{Key: []byte("a"), Value: []byte{}},
			{Key: []byte("b"), Value: []byte("v"), OffsetDelta: 1, TimestampDelta: 5, Headers: []protocol.RecordHeader{{Key: []byte("h")}}},
		}}
		change(&b)
		return protocol.AppendBatch(nil, b.BatchParams, b.records)
	}
	for name, c := range map[string]struct {
		change            func(*batch)
		plain, idempotent comparison
	}{
		"unchanged":       {func(*batch) {}, sameBatch, sameBatch},
		"recompressed":    {func(b *batch) { b.Codec = protocol.Zstd }, sameBatch, sameBatch},
		"log append time": {func(b *batch) { b.LogAppendTime, b.LogAppendTimeMs, b.BaseTimestamp = true, 7000, 7000 }, sameBatch, sameBatch},
		"delete horizon": {func(b *batch) {
			b.DeleteHorizon, b.BaseTimestamp, b.records[0].TimestampDelta, b.records[1].TimestampDelta = true, 3000, -2000, -1995
		}, sameBatch, sameBatch},
		"compacted":        {func(b *batch) { b.records = b.records[1:] }, inconclusive, sameBatch},
		"emptied":          {func(b *batch) { b.records = nil }, inconclusive, inconclusive},
		"another offset":   {func(b *batch) { b.BaseOffset-- }, otherBatch, otherBatch},
		"fewer offsets":    {func(b *batch) { b.records = b.records[:1] }, otherBatch, otherBatch},
		"another producer": {func(b *batch) { b.Producer = &protocol.Producer{ID: 8} }, otherBatch, otherBatch},
		"another epoch":    {func(b *batch) { b.Producer = &protocol.Producer{ID: 7, Epoch: 1} }, otherBatch, otherBatch},
		"another sequence": {func(b *batch) { b.Producer = &protocol.Producer{ID: 7, BaseSequence: 2} }, otherBatch, otherBatch},
		// A broker takes a batch with the same sequence numbers for a retry, whatever its records are.
		"another time":   {func(b *batch) { b.BaseTimestamp++ }, otherBatch, sameBatch},
		"a tombstone":    {func(b *batch) { b.records[0].Value = nil }, otherBatch, sameBatch},
		"another header": {func(b *batch) { b.records[1].Headers = nil }, otherBatch, sameBatch},
	} {
		for producer, want := range map[*protocol.Producer]comparison{nil: c.plain, {ID: 7}: c.idempotent} {
			sent := build(producer, func(b *batch) { b.BaseOffset = 0 })
			if got := compare(sent, offset, build(producer, c.change)); got != want {
				t.Errorf("%s, producer %v: got %d, want %d", name, producer, got, want)
			}
		}
	}
}
