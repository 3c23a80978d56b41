package txn

import (
	"encoding/binary"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
)

// A log that has lost its end may lack epochs and partitions of any producer id from before the recovery. So two rules
// hold for such an id:
//
//   - InitProducerId skips epochs, or replaces the id; see avoidLostEpochs. Partitions would drop the batches of an
//     epoch's second producer as duplicates.
//   - The id neither extends nor ends a transaction until a recovery check is complete. A partition that the recovery check missed
//     may have records of the transaction, and would not get the marker.

// recoveryEpochTag is the tagged field of TxnMetadataValue that holds transaction.recoveryEpoch as an int32. Kafka and older
// releases leave the field out of the records that they write, so epochs are skipped once more.
const recoveryEpochTag = tagged.RecoveryEpoch

// SetEpochs tells a new shard its leader epoch, and the last leader epoch whose coordinator had to [Shard.Recover], or 0.
func (s *Shard) SetEpochs(leader, recovery int32) { s.leaderEpoch, s.recoveryEpoch = leader, recovery }

// assumeRecoveryEpoch is for a shard that needs a recovery check, and was not told of the recovery that caused it.
func (s *Shard) assumeRecoveryEpoch() {
	switch {
	case s.recoveryEpoch > 0:
	case s.leaderEpoch != noEpoch: // STORED(0.4): a controller of an older release does not store the recovery epoch
		s.recoveryEpoch = s.leaderEpoch
	default: // SetEpochs is optional
		for _, tx := range s.ids {
			s.recoveryEpoch = max(s.recoveryEpoch, tx.recoveryEpoch+1)
		}
	}
}

func (s *Shard) predatesRecovery(tx *transaction) bool { return tx.recoveryEpoch < s.recoveryEpoch }

// epochsPerElection bounds the epochs that a producer id is taken to lose in a row without a record in any partition.
const epochsPerElection = 100

// avoidLostEpochs changes the result of the first InitProducerId after a recovery.
//
// A complete recovery check has seen all epochs that have records, so the id stays and skips those that may have none. If
// that step is lost too, the next recovery skips further, and its recovery check recognizes the records by the id. Otherwise
// only a new id is safe. Its epochs go on, because an application may take epoch 0 for a transactional id that was never
// used.
func (s *Shard) avoidLostEpochs(next *transaction, newID int64) error {
	skipTo := int64(next.epoch) + epochsPerElection*int64(s.recoveryEpoch-next.recoveryEpoch)
	switch {
	case next.producerID == newID:
	case s.uncheckedSince.IsZero() && skipTo < maxEpoch:
		next.epoch = int16(skipTo)
	case newID < 0:
		return errNeedProducerID
	default:
		next.producerID = newID
	}
	next.recoveryEpoch = s.recoveryEpoch
	return nil
}

// checkRecovered rejects a producer that has to wait for a complete recovery check. tx may be nil. A partition can stay
// offline forever, so after its transaction timeout the producer is told to start again, which gives it a new id.
func (s *Shard) checkRecovered(tx *transaction, now time.Time) error {
	switch {
	case s.uncheckedSince.IsZero() || tx == nil || !s.predatesRecovery(tx):
		return nil
	case now.Sub(s.uncheckedSince) > time.Duration(tx.timeoutMs)*time.Millisecond:
		return kerr.ProducerFenced
	}
	return kerr.CoordinatorLoadInProgress
}

// restartTimeouts keeps the transactions of waiting producers for as long as these producers wait.
func (s *Shard) restartTimeouts(now time.Time) {
	for _, tx := range s.ids {
		if tx.state == Ongoing && s.predatesRecovery(tx) {
			tx.began = now
		}
	}
}

// wrongProducerID is the error for a producer id that is not the transaction's. After a recovery, which may have replaced
// the id, it is the error that a new epoch would have caused.
func (tx *transaction) wrongProducerID() error {
	if tx.recoveryEpoch > 0 {
		return kerr.ProducerFenced
	}
	return kerr.InvalidProducerIDMapping
}

func (tx *transaction) tagRecoveryEpoch(tags *kmsg.Tags) {
	if tx.recoveryEpoch > 0 {
		tags.Set(recoveryEpochTag, binary.BigEndian.AppendUint32(nil, uint32(tx.recoveryEpoch)))
	}
}

func (tx *transaction) readRecoveryEpoch(tags *kmsg.Tags) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == recoveryEpochTag && len(value) == 4 {
			tx.recoveryEpoch = max(0, int32(binary.BigEndian.Uint32(value)))
		}
	})
}
