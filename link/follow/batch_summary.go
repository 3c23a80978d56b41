package follow

import (
	"hash/crc32"

	"github.com/gregor-broker/gregor/protocol"
)

// batchSummary is what two copies of a batch are compared by, although either cluster may have compacted its copy.
type batchSummary struct {
	batchIdentity
	Size int `json:"Size"`
	// Comparable is false for a batch that is damaged, or has no records.
	Comparable bool `json:"Comparable"`
	// Content is the zero value if compaction has rewritten the batch.
	Content batchContent `json:"Content"`
}

// batchIdentity is what compaction keeps of a batch that still has records. The base sequence is not among that: it means nothing
// without a producer id, and then differs between clients and cleaners.
type batchIdentity struct {
	BaseOffset int64 `json:"BaseOffset"`
	LastOffset int64 `json:"LastOffset"`
	ProducerID int64 `json:"ProducerID"`
	Epoch      int32 `json:"Epoch"`
}

type batchContent struct {
	Known        bool  `json:"Known"`
	MaxTimestamp int64 `json:"MaxTimestamp"`
	// Checksum is not the batch's CRC, which changes when gregor's compaction clears the transactional flag.
	Checksum uint32 `json:"Checksum"`
}

func summarize(b protocol.Batch) batchSummary {
	s := batchSummary{
		batchIdentity: batchIdentity{b.BaseOffset(), b.LastOffset(), max(b.ProducerID(), -1), b.LeaderEpoch()},
		Size:          len(b), Comparable: b.Count() > 0 && b.ValidCRC(),
	}
	if b.Count() == b.LastOffsetDelta()+1 && !b.HasDeleteHorizon() {
		s.Content = batchContent{true, b.MaxTimestamp(), crc32.ChecksumIEEE(b.Payload())}
	}
	return s
}

// contradicts reports whether both batches have a common offset, and cannot be copies of one batch.
func (s batchSummary) contradicts(other batchSummary) bool {
	if !s.Comparable || !other.Comparable || other.BaseOffset > s.LastOffset || s.BaseOffset > other.LastOffset {
		return false
	}
	return s.batchIdentity != other.batchIdentity || s.Content.Known && other.Content.Known && s.Content != other.Content
}
