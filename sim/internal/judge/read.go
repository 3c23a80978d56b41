package judge

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
)

// Reading is a consumer's pass through the batches of one response.
type Reading struct {
	// Position is where the consumer asked to begin. Read moves it behind the last batch.
	Position int64
	// Committed is isolation.level=read_committed, for which the response lists the Aborted transactions.
	Committed bool
	Aborted   []kmsg.FetchResponseTopicPartitionAbortedTransaction
	// Sparse says that batches may be left out, as for a member of a share group.
	Sparse bool
	Now    time.Time
	// Got lists the records that Read found.
	Got []*Record
	// Batches counts the whole batches. LastEpoch is the leader epoch of the last one.
	Batches   int
	LastEpoch int32
}

const maxUnpacked = 16 << 20

// Read judges batches as a consumer reads them. The last one may be cut short.
func (l *Log) Read(r *Reading, batches []byte) error {
	next := int64(0)
	for batch, err := range protocol.BatchesOrError(batches) {
		if protocol.IsBatchShort(err) {
			return nil
		}
		if err != nil || !batch.ValidCRC() {
			return fmt.Errorf("P5 read from nowhere: a damaged batch follows offset %d", r.Position)
		}
		if batch.BaseOffset() < next {
			return fmt.Errorf("P9 int-nonmonotonic-poll: offset %d follows offset %d", batch.BaseOffset(), next-1)
		}
		next, r.Batches, r.LastEpoch = batch.LastOffset()+1, r.Batches+1, batch.LeaderEpoch()
		if batch.IsControl() {
			r.Aborted = slices.DeleteFunc(r.Aborted, covers(batch))
		} else if err := l.readBatch(r, batch); err != nil {
			return err
		}
		if err := l.skip(r, next); err != nil {
			return err
		}
	}
	return nil
}

func covers(b protocol.Batch) func(kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
	return func(t kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
		return t.ProducerID == b.ProducerID() && t.FirstOffset <= b.LastOffset()
	}
}

func (l *Log) readBatch(r *Reading, batch protocol.Batch) error {
	payload, err := protocol.Decompress(nil, batch.Codec(), batch.Payload(), maxUnpacked)
	if err != nil {
		return fmt.Errorf("P5 read from nowhere: offset %d: %w", batch.BaseOffset(), err)
	}
	records := protocol.NewRecordReader(payload, batch.Count())
	for wire, ok := records.Next(); ok; wire, ok = records.Next() {
		offset := batch.BaseOffset() + int64(wire.OffsetDelta)
		if offset < r.Position {
			continue
		}
		if wire.Value == nil && len(wire.Headers) == 1 { // a tombstone has in a header what tells it from others
			wire.Value = wire.Headers[0].Value
		}
		record := l.identify(wire.Key, wire.Value)
		if record == nil {
			return fmt.Errorf("P5 read from nowhere: nobody sent what is at offset %d", offset)
		}
		if read := batch.BaseTimestamp() + wire.TimestampDelta; read != record.Timestamp {
			return fmt.Errorf("P18 repeatable read: %v was sent with the timestamp %d, and has %d", record, record.Timestamp, read)
		}
		if err := l.Place(record, offset, r.Now); err != nil {
			return err
		}
		if r.Committed && record.Txn != nil {
			if err := record.Txn.Ended(!slices.ContainsFunc(r.Aborted, covers(batch))); err != nil {
				return fmt.Errorf("%w: %v", err, record)
			}
		}
		if err := l.skip(r, offset); err != nil {
			return err
		}
		r.Position++
		r.Got = append(r.Got, record)
	}
	return records.Err()
}

// skip moves a reader over offsets for which it got nothing.
func (l *Log) skip(r *Reading, to int64) error {
	if lost := l.Owed(r.Position, to); lost != nil && !r.Sparse {
		return fmt.Errorf("P3 lost-write: a reader went from offset %d to %d, past %v%s", r.Position, to, lost, l.laterOfKey(lost))
	}
	for offset := r.Position; offset < min(to, l.End()) && !r.Sparse; offset++ {
		if gone := l.At(offset); gone != nil && gone.Fleeting && gone.Committed() && !l.superseded(gone) {
			if err := r.lacksTombstone(gone); err != nil {
				return err
			}
		}
	}
	r.Position = max(r.Position, to)
	return nil
}

// superseded says that a later record of the key is committed. The cleaner then removes a tombstone at once, and the later
// record is the one that a reader must get.
func (l *Log) superseded(tombstone *Record) bool {
	return slices.ContainsFunc(l.byKey[tombstone.Key], func(other *Record) bool { return other.Offset > tombstone.Offset && other.Committed() })
}

// lacksTombstone judges a log from which a tombstone was removed. The records that it deleted must have gone first.
func (r *Reading) lacksTombstone(tombstone *Record) error {
	for _, got := range r.Got {
		if got.Key == tombstone.Key && got.Committed() && !got.Fleeting && got.MayRepeat.IsZero() {
			return fmt.Errorf("P18 repeatable read: %v is back, because its tombstone is gone: %v", got, tombstone)
		}
	}
	return nil
}

// Fingerprint is the beginning of a record's value, which no other value has.
func (l *Log) Fingerprint(r *Record) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, l.ID), uint32(r.number))
}
