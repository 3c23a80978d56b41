package forward

import (
	"bytes"
	"slices"

	"github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/protocol"
)

// comparison says whether a mirror partition has the batch that was sent.
type comparison int

const (
	// inconclusive says that too little is left of the mirror's batch, or that it is too large to decompress.
	inconclusive comparison = iota
	sameBatch
	otherBatch
)

// maxDecompressedBytes bounds each of the two batches of a comparison.
const maxDecompressedBytes = 16 << 20

// compare allows for what a broker may do to a batch: set its time, recompress it, and compact it. stored may be nil.
func compare(sent protocol.Batch, baseOffset int64, stored protocol.Batch) comparison {
	switch {
	case stored == nil || stored.Count() == 0:
		return inconclusive
	case stored.BaseOffset() != baseOffset || stored.LastOffsetDelta() != sent.LastOffsetDelta() || max(stored.ProducerID(), -1) != max(sent.ProducerID(), -1):
		return otherBatch
	case sent.ProducerID() >= 0: // this is also how a broker recognizes a retry
		return sameIf(stored.ProducerEpoch() == sent.ProducerEpoch() && stored.BaseSequence() == sent.BaseSequence())
	case stored.Count() != sent.Count():
		return inconclusive
	case stored.Codec() == sent.Codec() && stored.BaseTimestamp() == sent.BaseTimestamp() && bytes.Equal(stored.Payload(), sent.Payload()):
		return sameBatch
	}
	var result comparison
	background.Run(func() { result = compareRecords(sent, stored) })
	return result
}

func sameIf(equal bool) comparison {
	if equal {
		return sameBatch
	}
	return otherBatch
}

// compareRecords is for two batches with the same number of records.
func compareRecords(sent, stored protocol.Batch) comparison {
	sentRecords, storedRecords := sent.Records(maxDecompressedBytes), stored.Records(maxDecompressedBytes)
	for range sent.Count() {
		a, hasSent := sentRecords.Next()
		b, hasStored := storedRecords.Next()
		if !hasSent || !hasStored {
			return inconclusive
		}
		sameTime := stored.LogAppendTime() || sent.BaseTimestamp()+a.TimestampDelta == stored.BaseTimestamp()+b.TimestampDelta
		if !sameTime || !sameBytes(a.Key, b.Key) || !sameBytes(a.Value, b.Value) || !slices.EqualFunc(a.Headers, b.Headers, sameHeader) {
			return otherBatch
		}
	}
	return sameBatch
}

// sameBytes tells null from empty, because only a null value is a tombstone.
func sameBytes(a, b []byte) bool { return (a == nil) == (b == nil) && bytes.Equal(a, b) }

func sameHeader(a, b protocol.RecordHeader) bool {
	return bytes.Equal(a.Key, b.Key) && sameBytes(a.Value, b.Value)
}
