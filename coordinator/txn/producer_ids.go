package txn

import "slices"

// A transactional id gets a new producer id when the epochs of the present one are used up, and after some recoveries. Partitions may
// still have open records of a former id, if they have lost a marker, and of the next id, if the coordinator has lost the change.

// mostFormerIDs bounds the former ids of a transactional id. The records of older ids are further back in the log
// than a repair reads.
const mostFormerIDs = 8

// keepFormerIDs notes the former ids that a record which was just read, and the record before it, tell of.
func (tx *transaction) keepFormerIDs(old *transaction) {
	note := func(id int64) {
		if id != noProducerID && id != tx.producerID && !slices.Contains(tx.formerIDs, id) {
			tx.formerIDs = append(slices.Clip(tx.formerIDs[max(0, len(tx.formerIDs)+1-mostFormerIDs):]), id)
		}
	}
	if old != nil {
		tx.formerIDs = old.formerIDs
		note(old.producerID)
	}
	note(tx.prevProducerID)
}

// otherIDs are the former ids, and the next id if the producer was told of it.
func (tx *transaction) otherIDs() []int64 {
	if tx.becomes(tx.nextProducerID, 0) {
		return append(slices.Clip(tx.formerIDs), tx.nextProducerID)
	}
	return tx.formerIDs
}

// pastOfOtherID ends the history of one of otherIDs. A former id has no epoch left, and the next id has none yet.
func (tx *transaction) pastOfOtherID(id int64) Past {
	if id == tx.nextProducerID {
		return Past{State: Empty, Epoch: noEpoch, Completed: true}
	}
	return Past{State: Empty, Epoch: maxEpoch, Completed: true}
}

// pastOfPreviousID returns the last transaction of the previous id, if the record completes it. Such a record has the new id.
func (tx *transaction) pastOfPreviousID() (_ Past, ok bool) {
	p := tx.past()
	p.Epoch = maxEpoch - 1
	return p, p.Bumps && p.Completed && p.State != Empty && tx.epoch == 0 && tx.prevProducerID != tx.producerID
}
