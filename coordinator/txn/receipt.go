package txn

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tagged"
)

// LogID names a partition by its topic's id, so that a topic which was created again is another one.
type LogID struct {
	Topic     [16]byte
	Partition int32
}

// Position is a place in a partition. A log that lost its end uses offsets again, but in a later leader epoch.
type Position struct {
	LeaderEpoch int32
	Offset      int64
}

// Before tells whether p was written before q.
func (p Position) Before(q Position) bool {
	return p.LeaderEpoch < q.LeaderEpoch || p.LeaderEpoch == q.LeaderEpoch && p.Offset < q.Offset
}

// Receipt is what a partition's leader returns for a marker: the transaction and its marker lie before
// End, and the producer's next transaction does not.
//
// Before transaction version 2 all transactions of a producer have the same epoch. Only receipts tell
// which of them a partition has open, so the record that completes such a transaction stores them, and
// the producer's later records carry them along; see earlierReceipts.
type Receipt struct {
	Log LogID
	End Position
}

// receiptsTag is the tagged field that holds receipts, in TxnMetadataValue and for each partition of a
// WriteTxnMarkers response. Kafka and older releases skip it.
const receiptsTag = tagged.Receipts

// EncodeReceipts sorts receipts and encodes them. Each topic has its id and a count, and then the
// partition, leader epoch and offset of each receipt. All numbers are unsigned varints.
func EncodeReceipts(receipts []Receipt) string {
	slices.SortFunc(receipts, func(a, b Receipt) int {
		return cmp.Or(bytes.Compare(a.Log.Topic[:], b.Log.Topic[:]), cmp.Compare(a.Log.Partition, b.Log.Partition))
	})
	var b []byte
	for len(receipts) > 0 {
		topic, n := receipts[0].Log.Topic, 1
		for n < len(receipts) && receipts[n].Log.Topic == topic {
			n++
		}
		b = binary.AppendUvarint(append(b, topic[:]...), uint64(n))
		for _, r := range receipts[:n] {
			b = binary.AppendUvarint(b, uint64(r.Log.Partition))
			b = binary.AppendUvarint(b, uint64(r.End.LeaderEpoch))
			b = binary.AppendUvarint(b, uint64(r.End.Offset))
		}
		receipts = receipts[n:]
	}
	return string(b)
}

// decodeReceipts returns nil for malformed input: a transaction without receipts is valid.
func decodeReceipts(b []byte) (receipts []Receipt) {
	valid := true
	number := func(most uint64) uint64 {
		v, n := binary.Uvarint(b)
		if valid = valid && n > 0 && v <= most; !valid {
			return 0
		}
		b = b[n:]
		return v
	}
	for valid && len(b) > 0 {
		var r Receipt
		b = b[copy(r.Log.Topic[:], b):]
		for n := number(uint64(len(b))); valid && n > 0; n-- {
			r.Log.Partition = int32(number(math.MaxInt32))
			r.End.LeaderEpoch = int32(number(math.MaxInt32))
			r.End.Offset = int64(number(math.MaxInt64))
			receipts = append(receipts, r)
		}
	}
	if !valid {
		return nil
	}
	return receipts
}

// TagReceipts puts encoded receipts among tagged fields.
func TagReceipts(tags *kmsg.Tags, encoded string) {
	if encoded != "" {
		tags.Set(receiptsTag, []byte(encoded))
	}
}

// TaggedReceipts returns the receipts among tagged fields.
func TaggedReceipts(tags *kmsg.Tags) (receipts []Receipt) {
	tags.Each(func(tag uint32, value []byte) {
		if tag == receiptsTag {
			receipts = decodeReceipts(value)
		}
	})
	return receipts
}

// keepReceipts adds the receipts of a record that was just read to the latest ones of the producer.
func (tx *transaction) keepReceipts(old *transaction) {
	if old != nil && old.producerID == tx.producerID {
		tx.marked = old.marked
	}
	if tx.marked == nil && len(tx.receipts) > 0 {
		tx.marked = make(map[LogID]Position, len(tx.receipts))
	}
	for _, r := range tx.receipts {
		tx.marked[r.Log] = r.End
	}
}
