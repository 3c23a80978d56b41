package judge

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// Ledger follows the committed records of the coordinators' topics, and the committed batches of all transactions. A coordinator
// that acts on uncommitted state harms a client only if it fails at that moment. The ledger notices it without the failure.
type Ledger struct {
	// OffsetsRetention is offsets.retention.minutes.
	OffsetsRetention time.Duration

	facts map[Fact]bool
	ledgerOfTransactions
	ledgerOfGroups
}

// Fact is something that a committed record has said at some time. Only the constructors below make one.
type Fact struct {
	what, of, detail string
	a, b             int64
}

func (f Fact) String() string { return fmt.Sprintf(f.what, f.of, f.detail, f.a, f.b) }

// OffsetCommitted is for an offset outside of a transaction, or of a committed one.
func OffsetCommitted(group string, p protocol.TopicPartition, offset int64, note string) Fact {
	return Fact{"%s has the offset %[3]d for %[2]s of partition %[4]d", group, p.Topic + " " + note, offset, int64(p.Partition)}
}

// OffsetPending is for an offset of a transaction, whatever its outcome.
func OffsetPending(group string, p protocol.TopicPartition, offset int64) Fact {
	return Fact{"a transaction gives %s the offset %[3]d for %[2]s-%[4]d", group, p.Topic, offset, int64(p.Partition)}
}

// MemberIn is for a member of any type of group, in a generation or an epoch.
func MemberIn(group, member string, epoch int32) Fact {
	return Fact{"%s has the member %s in epoch %[3]d", group, member, int64(epoch), 0}
}

// EpochGiven is for the producer of a transactional id.
func EpochGiven(p Producer) Fact {
	return Fact{"producer %[3]d has the epoch %[4]d", "", "", p.ID, int64(p.Epoch)}
}

// PartitionAdded is for a partition of a transaction.
func PartitionAdded(p Producer, to protocol.TopicPartition) Fact {
	return Fact{"%s-%s is in a transaction of producer %d in epoch %d", to.Topic, fmt.Sprint(to.Partition), p.ID, int64(p.Epoch)}
}

// Decided is for the outcome of a transaction, with the epoch of its markers.
func Decided(p Producer, commit bool) Fact {
	return Fact{"producer %[3]d ends a transaction in epoch %[4]d with commit=%[1]s", fmt.Sprint(commit), "", p.ID, int64(p.Epoch)}
}

// Producer is a producer id in one epoch.
type Producer struct {
	ID    int64
	Epoch int16
}

// NewLedger returns the ledger of an empty cluster.
func NewLedger(offsetsRetention time.Duration) *Ledger {
	return &Ledger{
		OffsetsRetention: offsetsRetention, facts: map[Fact]bool{},
		ledgerOfTransactions: ledgerOfTransactions{states: map[int64]*records.TransactionLogValue{}, open: map[openKey]int64{}},
		ledgerOfGroups: ledgerOfGroups{
			offsets: map[records.OffsetCommitKey][]storedOffset{}, pending: map[openKey][]pendingOffset{},
			deletable: map[string]bool{}, holdings: map[string]map[string][]metadata.PartitionID{}, finished: map[records.ShareSnapshotKey]*finishedOffsets{},
		},
	}
}

// Reported judges a response of a coordinator.
func (l *Ledger) Reported(f Fact) error {
	if !l.facts[f] {
		return fmt.Errorf("rule 18: a broker has reported that %v, which no committed record says", f)
	}
	return nil
}

// Enter takes the next committed batch of a partition. Of topics that are not internal it needs only the batches of transactions.
// The batch counts even if Enter returns an error.
func (l *Ledger) Enter(p protocol.TopicPartition, b protocol.Batch) error {
	var broken []error
	if b.IsTransactional() {
		broken = append(broken, l.enterTransactional(p, b))
	}
	topic := map[string]records.Topic{
		metadata.OffsetsTopic: records.Groups, metadata.TransactionsTopic: records.Transactions, metadata.ShareStateTopic: records.ShareStates,
	}[p.Topic]
	if topic != nil && !b.IsControl() {
		reader := protocol.NewRecordReader(b.Payload(), b.Count())
		for wire, ok := reader.Next(); ok; wire, ok = reader.Next() {
			r, err := topic.Decode(wire.Key, wire.Value)
			if err == nil {
				err = l.enterRecord(p, b, r)
			}
			broken = append(broken, err)
		}
		broken = append(broken, l.judgeHoldings())
	}
	if i := slices.IndexFunc(broken, func(err error) bool { return err != nil }); i >= 0 {
		return fmt.Errorf("%w, at offset %d", broken[i], b.BaseOffset())
	}
	return nil
}

func (l *Ledger) enterRecord(p protocol.TopicPartition, b protocol.Batch, r records.Record) error {
	switch key := r.Key.(type) {
	case *records.TransactionLogKey:
		if value, ok := r.Value.(*records.TransactionLogValue); ok {
			return l.enterState(key.TransactionalID, value)
		}
	case *records.OffsetCommitKey:
		return l.enterOffset(p, b, key, r)
	default:
		l.enterMembers(r)
		return l.enterShareState(r)
	}
	return nil
}
