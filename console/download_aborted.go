package console

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/protocol"
)

// outcomes are those of the transactional batches in one fetch with read_committed. A scan reads uncommitted records, and a
// leader lists aborted transactions only at the other isolation level.
type outcomes struct {
	byBaseOffset map[int64]recordjson.Transaction
	lastStable   int64
}

// outcomeOf tells a download how to mark the records of a batch.
func (s *scan) outcomeOf(t *stream, batch protocol.Batch) (recordjson.Transaction, error) {
	if !s.marksAborted || !batch.IsTransactional() || batch.IsControl() {
		return "", nil
	}
	base := batch.BaseOffset()
	if _, known := t.outcomes.byBaseOffset[base]; !known && (t.outcomes.byBaseOffset == nil || base < t.outcomes.lastStable) {
		resp, err := s.fetchPartition(t.partition, max(base, t.start), s.windowBytes(), 0, readCommitted)
		if err != nil {
			return "", err
		}
		t.outcomes = outcomesIn(resp)
	}
	if outcome, known := t.outcomes.byBaseOffset[base]; known {
		return outcome, nil
	}
	return recordjson.Unknown, nil
}

// outcomesIn does what a consumer does: a producer's batches are aborted from a listed offset up to the producer's next marker.
func outcomesIn(resp *kmsg.FetchResponseTopicPartition) outcomes {
	listed := resp.AbortedTransactions
	slices.SortFunc(listed, func(a, b kmsg.FetchResponseTopicPartitionAbortedTransaction) int {
		return cmp.Compare(a.FirstOffset, b.FirstOffset)
	})
	found := outcomes{map[int64]recordjson.Transaction{}, resp.LastStableOffset}
	byProducer := map[int64]recordjson.Transaction{}
	for batch := range protocol.Batches(resp.RecordBatches) {
		for ; len(listed) > 0 && listed[0].FirstOffset <= batch.LastOffset(); listed = listed[1:] {
			byProducer[listed[0].ProducerID] = recordjson.Aborted
		}
		if batch.IsControl() {
			delete(byProducer, batch.ProducerID())
		} else if batch.IsTransactional() {
			found.byBaseOffset[batch.BaseOffset()] = byProducer[batch.ProducerID()]
		}
	}
	return found
}
