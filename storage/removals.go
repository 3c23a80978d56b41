package storage

import (
	"math"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/protocol"
)

// This file serves the replicas that must find out whether they have missed a tombstone or a transaction marker; see
// replication/mirror_clock.go.

// AgeOfEndMs is the longest time that may have passed since the leader got the log's newest record, if its timestamp was at most
// aheadMs ahead of the leader's clock.
func (l *Log) AgeOfEndMs(now time.Time, aheadMs int64) (age int64, hasRecords bool) {
	if l.start.Load() >= l.LogEndOffset() {
		return 0, false
	}
	for _, s := range slices.Backward(*l.segs.Load()) {
		if s.size.Load() == 0 {
			continue
		}
		// The timestamps tell when the leader got the records, also if this replica copied or recovered them much later.
		// The time of the last append bounds the timestamps of another cluster.
		newest, _, err := s.maxTimestamp()
		if age = now.UnixMilli() - min(newest, s.lastAppend()); err != nil || age > math.MaxInt64-aheadMs {
			return math.MaxInt64, true
		}
		return age + aheadMs, true
	}
	return 0, false
}

// FirstGap returns the first offset from an offset on that some fetched batches have no record for, because compaction has
// removed it. For a batch that lacks some of its records, this is the batch's first offset. The last batch may be cut off.
func FirstGap(records []byte, from int64) (offset int64, found bool) {
	for b := range protocol.Batches(records) {
		if b.BaseOffset() > from || b.Count() <= b.LastOffsetDelta() {
			return from, true
		}
		from = b.LastOffset() + 1
	}
	return 0, false
}

// EndsGapOfRestore says that a batch has never had records. Such a batch ends the offsets that a restore has skipped.
func EndsGapOfRestore(b protocol.Batch) bool {
	return b.Count() == 0 && b.ProducerID() < 0 && b.MaxTimestamp() < 0
}
