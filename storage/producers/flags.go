package producers

import (
	"slices"

	"github.com/gregor-broker/gregor/protocol"
)

// RestoreFlags sets the flag again in fetched batches that continue a transaction which is open here. The follower copied the first
// batches of that transaction before the leader compacted them. Its own cleaner clears all of these flags later.
func (ps *State) RestoreFlags(records []byte) {
	lostFlag := func(b protocol.Batch) bool {
		return !b.IsTransactional() && b.ProducerID() >= 0 && ps.hasOpenTxn(b.ProducerID())
	}
	if len(ps.open) == 0 || !hasBatch(records, lostFlag) {
		return
	}
	var ended []int64
	for b := range protocol.Batches(records) {
		switch id := b.ProducerID(); {
		case slices.Contains(ended, id):
		case b.IsControl() && ps.hasOpenTxn(id):
			ended = append(ended, id)
		case lostFlag(b):
			b.SetTransactional(true)
		}
	}
}

func hasBatch(records []byte, match func(protocol.Batch) bool) bool {
	for b := range protocol.Batches(records) {
		if match(b) {
			return true
		}
	}
	return false
}
