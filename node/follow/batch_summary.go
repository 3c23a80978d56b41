package follow

import (
	"hash/crc32"

	"github.com/gregor-broker/gregor/protocol"
)

// batchSummary is what two copies of a batch are compared by, although either cluster may have compacted its copy.
type batchSummary struct {
	batchIdentity
	size int
	// comparable is false for a batch that is damaged, or has no records.
	comparable bool
	// content is the zero value if compaction has rewritten the batch.
	content batchContent
}

// batchIdentity is what compaction keeps of a batch that still has records. The base sequence is not among that: it means nothing
// without a producer id, and then differs between clients and cleaners.
type batchIdentity struct {
	baseOffset, lastOffset, producerID int64
	epoch                              int32
}

type batchContent struct {
	known        bool
	maxTimestamp int64
	// checksum is not the batch's CRC, which changes when gregor's compaction clears the transactional flag.
	checksum uint32
}

func summarize(b protocol.Batch) batchSummary {
	s := batchSummary{
		batchIdentity: batchIdentity{b.BaseOffset(), b.LastOffset(), max(b.ProducerID(), -1), b.LeaderEpoch()},
		size:          len(b), comparable: b.Count() > 0 && b.ValidCRC(),
	}
	if b.Count() == b.LastOffsetDelta()+1 && !b.HasDeleteHorizon() {
		s.content = batchContent{true, b.MaxTimestamp(), crc32.ChecksumIEEE(b.Payload())}
	}
	return s
}

// contradicts reports whether both batches have a common offset, and cannot be copies of one batch.
func (s batchSummary) contradicts(other batchSummary) bool {
	if !s.comparable || !other.comparable || other.baseOffset > s.lastOffset || s.baseOffset > other.lastOffset {
		return false
	}
	return s.batchIdentity != other.batchIdentity || s.content.known && other.content.known && s.content != other.content
}
