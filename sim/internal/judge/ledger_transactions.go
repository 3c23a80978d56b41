package judge

import (
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/protocol"
)

// ledgerOfTransactions holds __transaction_state and the partitions together: a partition gets the records of a transaction
// after the coordinator's record that adds it, a marker after the decision, and the completion comes after all markers.
type ledgerOfTransactions struct {
	// states has the last state of each producer id.
	states map[int64]*records.TransactionLogValue
	// open has the first offset of each transaction that waits for its marker.
	open map[openKey]int64
}

type openKey struct {
	partition protocol.TopicPartition
	producer  int64
}

func partitionsOf(state *records.TransactionLogValue) (all []protocol.TopicPartition) {
	for _, t := range state.TransactionPartitions {
		for _, index := range t.PartitionIDs {
			all = append(all, protocol.TopicPartition{Topic: t.Topic, Partition: index})
		}
	}
	return all
}

// Completed tells whether all markers of a producer's last transaction are written.
func (l *Ledger) Completed(producerID int64) bool {
	state := l.states[producerID]
	return state != nil && len(state.TransactionPartitions) == 0
}

// isDecided tells whether the coordinator has committed its decision on a producer's transaction, and is writing the markers.
func (l *Ledger) isDecided(producerID int64) bool {
	state := l.states[producerID]
	if state == nil {
		return false
	}
	status := kmsg.TransactionState(state.TransactionStatus)
	return status == kmsg.TransactionStatePrepareCommit || status == kmsg.TransactionStatePrepareAbort
}

// Stable judges a last stable offset. It may pass a decided transaction whose marker is not committed yet, because a producer
// snapshot does not say which markers were committed. Log.Read still checks that readers get the decided outcome.
func (l *Ledger) Stable(p protocol.TopicPartition, offset int64) error {
	for key, first := range l.open {
		if key.partition == p && first < offset && !l.isDecided(key.producer) {
			return fmt.Errorf("P17 watermark order: the last stable offset is %d, and a transaction of producer %d is open since %d", offset, key.producer, first)
		}
	}
	return nil
}

func (l *Ledger) enterState(id string, next *records.TransactionLogValue) error {
	p, status := Producer{next.ProducerID, next.ProducerEpoch}, kmsg.TransactionState(next.TransactionStatus)
	old := l.states[p.ID]
	l.states[p.ID], l.facts[EpochGiven(p)] = next, true
	switch status {
	case kmsg.TransactionStateOngoing:
		for _, added := range partitionsOf(next) {
			l.facts[PartitionAdded(p, added)] = true
		}
	case kmsg.TransactionStatePrepareCommit, kmsg.TransactionStatePrepareAbort:
		l.facts[Decided(p, status == kmsg.TransactionStatePrepareCommit)] = true
	}
	if old == nil {
		return nil
	}
	before := kmsg.TransactionState(old.TransactionStatus)
	successors := map[kmsg.TransactionState][]kmsg.TransactionState{
		kmsg.TransactionStateOngoing:       {kmsg.TransactionStateOngoing, kmsg.TransactionStatePrepareCommit, kmsg.TransactionStatePrepareAbort},
		kmsg.TransactionStatePrepareCommit: {kmsg.TransactionStateCompleteCommit},
		kmsg.TransactionStatePrepareAbort:  {kmsg.TransactionStateCompleteAbort},
	}[before]
	if p.Epoch < old.ProducerEpoch || successors != nil && !slices.Contains(successors, status) {
		return fmt.Errorf("P21 producer fence: %s went from %v in epoch %d to %v in epoch %d", id, before, old.ProducerEpoch, status, p.Epoch)
	}
	for _, was := range partitionsOf(old) {
		if first, open := l.open[openKey{was, p.ID}]; open && !slices.Contains(partitionsOf(next), was) {
			return fmt.Errorf("P26 LSO progress: %s is %v without %v, where its transaction is open since offset %d", id, status, was, first)
		}
	}
	return nil
}

func (l *Ledger) enterTransactional(in protocol.TopicPartition, b protocol.Batch) error {
	p := Producer{b.ProducerID(), b.ProducerEpoch()}
	key := openKey{in, p.ID}
	if !b.IsControl() {
		if _, open := l.open[key]; !open {
			l.open[key] = b.BaseOffset()
		}
		if state := l.states[p.ID]; state == nil || !slices.Contains(partitionsOf(state), in) {
			return fmt.Errorf("P26 LSO progress: %v has records of producer %d, and its coordinator has no transaction there", in, p.ID)
		}
		return l.Reported(PartitionAdded(p, in))
	}
	kind, _, err := protocol.ParseControlBatch(b)
	if err != nil {
		return err
	}
	delete(l.open, key)
	l.endOffsets(key, kind == protocol.ControlCommit)
	if kind != protocol.ControlCommit && l.facts[Decided(Producer{p.ID, math.MaxInt16}, false)] {
		return nil // a repair aborts with the highest epoch, and a partition's leader writes its own marker with the next epoch
	}
	return l.Reported(Decided(p, kind == protocol.ControlCommit))
}
