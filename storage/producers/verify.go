package producers

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
)

// How a log makes sure that a transaction may begin in it (KIP-890): the transaction coordinator must know of the
// partition, or no marker would ever end the transaction and readers of committed records would wait for good.
//
// Who wants to write first takes a guard, asks the coordinator, and hands the guard in with the batch. A marker makes
// all guards of its producer worthless. So an answer of the coordinator that was overtaken by the end of the transaction
// it speaks of opens no transaction here: the ABA of "verified, aborted, written".

// verification is a producer of which the coordinator is asked.
type verification struct {
	guard     uint64
	epoch     int16
	lowestSeq int32
	// bumps: the producer's epoch grows with every transaction, so each begins with sequence 0.
	bumps     bool
	timestamp int64
}

// ongoing tells whether a transaction of the producer is open in this epoch.
func (ps *State) ongoing(id int64, epoch int16) bool {
	p := ps.byID[id]
	return p != nil && p.txnFirst() >= 0 && p.epoch == epoch
}

// StartVerification returns the guard for a batch, or 0 if a transaction is open so that none is needed.
func (ps *State) StartVerification(id int64, epoch int16, seq int32, bumps bool, nowMs int64) uint64 {
	if ps.ongoing(id, epoch) {
		return 0
	}
	v := ps.unverified[id]
	switch {
	case v == nil:
		ps.guards++
		v = &verification{guard: ps.guards, epoch: epoch, lowestSeq: seq, bumps: bumps}
		ps.unverified[id] = v
	case epoch > v.epoch:
		v.epoch, v.lowestSeq, v.bumps = epoch, seq, bumps
	case epoch == v.epoch && seq < v.lowestSeq:
		v.lowestSeq = seq
	}
	v.timestamp = nowMs
	return v.guard
}

// leastGuardLife is longer than any write waits for the coordinator, however short producer.id.expiration.ms is.
const leastGuardLife = time.Hour

// endVerification makes the guard worthless that a producer has when a marker is written: whoever was verified before the
// end may not write after it. A producer of transaction version 2 that asks in the epoch of the marker asks for its next
// transaction, which it may begin while the marker is under way.
func (ps *State) endVerification(id int64, markerEpoch int16) {
	if v := ps.unverified[id]; v != nil && !(v.bumps && v.epoch >= markerEpoch) {
		delete(ps.unverified, id)
	}
}

func (ps *State) checkGuard(id int64, epoch int16, guard uint64) error {
	if ps.ongoing(id, epoch) {
		return nil
	}
	if v := ps.unverified[id]; v == nil || v.guard != guard {
		return protocol.Errorf(kerr.InvalidTxnState, "producer %d epoch %d has no transaction in this partition", id, epoch)
	}
	return nil
}

// checkLowestSequence refuses a batch that overtook an earlier one while the coordinator was asked: nothing of the
// producer is in the log yet that would tell.
func (ps *State) checkLowestSequence(p *producer, b protocol.Batch) error {
	v := ps.unverified[b.ProducerID()]
	if v == nil || !b.IsTransactional() {
		return nil
	}
	// Where there is something of this epoch in the log, that tells. The network may have kept or repeated a request of a
	// transaction before, which asks in vain: the producer is past that, and would be refused for good.
	if p != nil && p.epoch == b.ProducerEpoch() && p.batchesUsed > 0 {
		return nil
	}
	first := b.BaseSequence()
	if first > v.lowestSeq {
		return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d: sequence %d, but %d came before and is not written", b.ProducerID(), first, v.lowestSeq)
	}
	if v.bumps && first != 0 && (p == nil || p.batchesUsed == 0) {
		return protocol.Errorf(kerr.OutOfOrderSequenceNumber, "producer %d: sequence %d where nothing of its transaction is", b.ProducerID(), first)
	}
	return nil
}

// continuesUnseen tells whether a batch may begin with any sequence although its producer is known: the log has only a
// marker of its epoch, and a producer of transaction version 1 keeps counting after its id expired here or the topic
// was created again.
func (ps *State) continuesUnseen(p *producer, b protocol.Batch) bool {
	if p.batchesUsed > 0 || p.epoch != b.ProducerEpoch() || !b.IsTransactional() {
		return false
	}
	v := ps.unverified[b.ProducerID()]
	return v != nil && !v.bumps
}

// checkMarker compares a marker with the state of its producer.
//
// From transaction version 2 on the coordinator bumps the epoch before the marker, so an epoch that the log has seen
// belongs to a marker that comes late, and must not end the transaction that runs in that epoch (KIP-1228). If none
// runs, it is the retry of a marker that is here, and refusing it would make the coordinator retry for ever
// (KAFKA-19999): it is taken once more, which changes nothing.
func (p *producer) checkMarker(producerID int64, epoch int16, coordEpoch int32, version int16) error {
	const bumpsEpoch = 2
	late := version >= bumpsEpoch && epoch == p.epoch && p.txnFirst() >= 0
	switch {
	case epoch < p.epoch || late:
		return protocol.Errorf(kerr.InvalidProducerEpoch, "producer %d has epoch %d, the marker has %d (transaction version %d)", producerID, p.epoch, epoch, version)
	case coordEpoch < p.coordEpoch:
		return protocol.Errorf(kerr.TransactionCoordinatorFenced, "producer %d: coordinator epoch %d, known %d", producerID, coordEpoch, p.coordEpoch)
	}
	return nil
}

// CheckMarker says whether a marker may be appended.
func (ps *State) CheckMarker(id int64, epoch int16, coordEpoch int32, version int16) error {
	if p := ps.byID[id]; p != nil {
		return p.checkMarker(id, epoch, coordEpoch, version)
	}
	return nil
}

// CheckTransactional says whether a coordinator may append a batch for a producer. verify requires an open transaction or a valid guard.
func (ps *State) CheckTransactional(id int64, epoch int16, guard uint64, verify bool) error {
	if p := ps.byID[id]; p != nil && epoch < p.epoch {
		return protocol.Errorf(kerr.InvalidProducerEpoch, "producer %d has epoch %d, the batch has %d", id, p.epoch, epoch)
	}
	if verify {
		return ps.checkGuard(id, epoch, guard)
	}
	return nil
}
