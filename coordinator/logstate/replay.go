package logstate

import (
	"bufio"
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"

	"github.com/gregor-broker/gregor/coordinator/records"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// Record is a record that still has an effect.
type Record struct {
	Key, Value        []byte
	Offset, Timestamp int64
	// Producer is set while the record's transaction is undecided.
	Producer *protocol.Producer
}

// State is what remains of a log.
type State struct {
	Records []Record
	// Recovering says that the transaction coordinator has lost records, and has not repaired its transactions yet.
	Recovering bool
}

// Replay reads one log. Its memory grows with the live records, and not with the log.
type Replay struct {
	topic string
	// live has one record for each key. Only a share partition has several: a snapshot and the updates after it.
	live map[string][]Record
	// undecided has the offsets of open transactions, by producer id and key.
	undecided  map[int64]map[string]Record
	recovering bool
}

// NewReplay begins to read a partition of a topic.
func NewReplay(topic string) *Replay {
	return &Replay{topic: topic, live: map[string][]Record{}, undecided: map[int64]map[string]Record{}}
}

// maxBatchBytes bounds a batch, before and after its decompression.
const maxBatchBytes = 128 << 20

// ReadSegment applies the batches of the log's next segment.
func (r *Replay) ReadSegment(segment io.Reader) error {
	batches := bufio.NewScanner(segment)
	batches.Buffer(make([]byte, 64<<10), maxBatchBytes)
	batches.Split(splitBatch)
	for batches.Scan() {
		b := protocol.Batch(batches.Bytes())
		if err := r.applyBatch(b); err != nil {
			return fmt.Errorf("batch at offset %d: %w", b.BaseOffset(), err)
		}
	}
	return batches.Err()
}

// ApplyBatches applies the log's next batches, which must be whole.
func (r *Replay) ApplyBatches(batches []byte) error {
	for b, err := range protocol.BatchesOrError(batches) {
		if err == nil {
			err = r.applyBatch(b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ErrUnfinished is the error of a segment that ends with a part of a batch, or with preallocated zeros.
var ErrUnfinished = errors.New("the segment ends within a batch")

func splitBatch(data []byte, atEOF bool) (advance int, batch []byte, err error) {
	batch, _, err = protocol.NextBatch(data)
	if len(data) == 0 || protocol.IsBatchShort(err) && !atEOF {
		return 0, nil, nil
	}
	if err != nil && (protocol.IsBatchShort(err) || len(bytes.TrimLeft(data, "\x00")) == 0) {
		return 0, nil, ErrUnfinished
	}
	return len(batch), batch, err
}

func (r *Replay) applyBatch(b protocol.Batch) error {
	switch {
	case !b.ValidCRC():
		return errors.New("its checksum is wrong")
	case b.Count() == 0:
		return nil
	case b.IsControl():
		return r.applyMarker(b)
	}
	var producer *protocol.Producer
	if b.IsTransactional() {
		producer = &protocol.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch()}
	}
	reader := b.Records(maxBatchBytes)
	for record := range reader.All {
		if len(record.Key) < typeBytes {
			return errors.New("a key has no record type")
		}
		r.apply(Record{
			Key: bytes.Clone(record.Key), Value: bytes.Clone(record.Value),
			Offset: b.BaseOffset() + int64(record.OffsetDelta), Timestamp: b.MaxTimestamp(), Producer: producer,
		})
	}
	return reader.Err()
}

func (r *Replay) apply(record Record) {
	key := r.identity(record)
	switch {
	case record.Value == nil:
		delete(r.live, key)
		for _, offsets := range r.undecided {
			delete(offsets, key)
		}
		r.noteRecoveryCheck(record)
	case record.Producer != nil:
		if r.undecided[record.Producer.ID] == nil {
			r.undecided[record.Producer.ID] = map[string]Record{}
		}
		r.undecided[record.Producer.ID][key] = record
	case r.topic == metadata.ShareStateTopic && record.Kind() == records.TypeShareUpdate:
		r.live[key] = append(r.live[key], record)
	default:
		r.live[key] = []Record{record}
	}
}

// identity is equal for records that describe the same thing. Committed offsets and share partitions each have two record types.
func (r *Replay) identity(record Record) string {
	if r.topic == metadata.ShareStateTopic || r.topic == metadata.OffsetsTopic && record.IsOffset() {
		return "\x00\x00" + string(record.Key[typeBytes:])
	}
	return string(record.Key)
}

// noteRecoveryCheck reads the tombstones of coordinator/txn/recovery_check.go.
func (r *Replay) noteRecoveryCheck(tombstone Record) {
	if r.topic != metadata.TransactionsTopic {
		return
	}
	switch tombstone.ID() {
	case "__gregor_survey_due":
		r.recovering = true
	case "__gregor_survey_done":
		r.recovering = false
	}
}

// applyMarker ends a transaction. As in Kafka, a commit does not replace an offset that was written later.
func (r *Replay) applyMarker(b protocol.Batch) error {
	marker, _, err := protocol.ParseControlBatch(b)
	if err != nil {
		return err
	}
	for key, record := range r.undecided[b.ProducerID()] {
		if other := r.live[key]; marker == protocol.ControlCommit && (other == nil || other[0].Offset < record.Offset) {
			record.Producer = nil
			r.live[key] = []Record{record}
		}
	}
	delete(r.undecided, b.ProducerID())
	return nil
}

// State returns the live records in the order of the log.
func (r *Replay) State() State {
	var all []Record
	for _, live := range r.live {
		all = append(all, live...)
	}
	for _, offsets := range r.undecided {
		all = slices.AppendSeq(all, maps.Values(offsets))
	}
	slices.SortFunc(all, func(a, b Record) int { return cmp.Compare(a.Offset, b.Offset) })
	return State{Records: all, Recovering: r.recovering}
}

// Every key begins with the record type and the group id or transactional id.
const typeBytes = 2

// Kind returns the record's type.
func (r Record) Kind() int16 {
	key := kbin.Reader{Src: r.Key}
	return key.Int16()
}

// ID returns the group id or transactional id.
func (r Record) ID() string {
	key := kbin.Reader{Src: r.Key}
	key.Int16()
	return key.String()
}

// IsOffset says that a record of __consumer_offsets is a committed offset.
func (r Record) IsOffset() bool {
	return r.Kind() == records.TypeOffsetCommit || r.Kind() == records.TypeLegacyOffsetCommit
}

// AppendBatch appends the record as a batch of its own.
func (r Record) AppendBatch(dst []byte, offset int64, leaderEpoch int32) []byte {
	params := protocol.BatchParams{
		BaseOffset: offset, LeaderEpoch: leaderEpoch, BaseTimestamp: r.Timestamp, Transactional: r.Producer != nil, Producer: r.Producer,
	}
	return protocol.AppendBatch(dst, params, []protocol.Record{{Key: r.Key, Value: r.Value}})
}
