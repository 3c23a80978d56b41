package fetching

import "github.com/gregor-broker/gregor/storage"

// KafkaJS and the Reader of segmentio/kafka-go advance only by records. These are their highest versions of Fetch.
const (
	kafkaGoVersion = 10
	kafkaJSVersion = 11
)

// isOldClient reports whether the request may come from a consumer that advances only by records.
func (f *Call) isOldClient() bool {
	return f.req.Version <= kafkaJSVersion && f.replicaID < 0 && !f.from.IsLink
}

// holdEmptyBatch is for an old client that has only one empty batch left to read, as at the end of a restored log.
//
// The caller does not count that batch as data, so the request waits. KafkaJS would otherwise repeat its fetch without a pause. Other
// clients of these versions need the batch to reach the log end, and get it after the wait.
//
// kafka-go, which uses no session, goes back to offset 1 after a response with only an empty batch, and may take a response without
// batches below the high watermark for a broken connection. So kafka-go is told that the log ends at its position.
func (f *Call) holdEmptyBatch(e *entry, res *result) {
	if f.req.Version != kafkaGoVersion || f.req.SessionEpoch >= 0 {
		return
	}
	res.Slice.Release()
	res.Slice, res.HighWatermark, res.LastStableOffset = storage.Slice{}, e.offset, min(res.LastStableOffset, e.offset)
}

// dropHeldBatches makes the batch of the last result the first one of the response. Only that batch may exceed the request's limits.
func (f *Call) dropHeldBatches() {
	for i := range len(f.resp.results) - 1 {
		res := &f.resp.results[i]
		res.Slice.Release()
		res.Slice = storage.Slice{}
	}
	f.bytes = 0
}
