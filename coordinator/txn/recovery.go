package txn

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A log that has lost its end may lack epochs and partitions of any producer id from before the recovery. So two rules
// hold for such an id:
//
//   - InitProducerId replaces the id. No survey finds an epoch that has no records yet, and partitions would
//     drop the batches of that epoch's second producer as duplicates.
//   - The id neither extends nor ends a transaction until a survey is complete. A partition that the survey missed
//     may have records of the transaction, and would not get the marker.

// recoveryEpochTag is the tagged field of TxnMetadataValue that holds transaction.recoveryEpoch as an int32. Kafka and older
// releases leave the field out of the records that they write, so the producer id is replaced once more.
const recoveryEpochTag = 29_554

// SetRecoveryEpoch tells a new shard the last leader epoch whose coordinator had to [Shard.Recover], or 0.
func (s *Shard) SetRecoveryEpoch(epoch int32) { s.recoveryEpoch = epoch }

func (s *Shard) predatesRecovery(tx *transaction) bool { return tx.recoveryEpoch < s.recoveryEpoch }

// checkSurveyed rejects a producer that has to wait for a complete survey. tx may be nil. A partition can stay offline
// for good, so after its transaction timeout the producer is told to start again, which gives it a new id.
func (s *Shard) checkSurveyed(tx *transaction, now time.Time) error {
	switch {
	case s.unsurveyedSince.IsZero() || tx == nil || !s.predatesRecovery(tx):
		return nil
	case now.Sub(s.unsurveyedSince) > time.Duration(tx.timeoutMs)*time.Millisecond:
		return kerr.ProducerFenced
	}
	return kerr.CoordinatorLoadInProgress
}

// wrongProducerID is the error for a producer id that is not the transaction's. A producer whose id was replaced because of
// a recovery gets the error that a new epoch would have caused.
func (tx *transaction) wrongProducerID(id int64) error {
	if tx.recoveryEpoch > 0 && slices.Contains(tx.formerIDs, id) {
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
