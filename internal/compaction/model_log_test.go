package compaction

import "strings"

// This file has the model's log: one batch at each offset, with one record at most.

const maxOffsets = 5

// batch is what a log has at an offset. There are two keys, a and b, and one transactional producer.
type batch uint8

const (
	gap batch = iota
	emptyBatch
	putA
	putB
	deleteA
	txnPutA
	txnDeleteA
	commitMarker
	abortMarker
)

var batchNames = [...]string{"_", "()", "a", "b", "a=null", "txn:a", "txn:a=null", "COMMIT", "ABORT"}

func (b batch) isMissing() bool       { return b <= emptyBatch }
func (b batch) isData() bool          { return b >= putA && b <= txnDeleteA }
func (b batch) isTransactional() bool { return b == txnPutA || b == txnDeleteA }
func (b batch) isTombstone() bool     { return b == deleteA || b == txnDeleteA }
func (b batch) isMarker() bool        { return b >= commitMarker }

func (b batch) key() int {
	if b == putB {
		return 1
	}
	return 0
}

func (b batch) withoutFlag() batch {
	switch b {
	case txnPutA:
		return putA
	case txnDeleteA:
		return deleteA
	}
	return b
}

// epoch is a leader epoch plus 1, so that the zero value stands for an unknown epoch.
type epoch uint8

const (
	unknownEpoch epoch = iota
	epochZero
)

type log struct {
	batches [maxOffsets]batch
	// epochs is the leader epoch cache. A gap that was fetched has the epoch of the batch before it.
	epochs [maxOffsets]epoch
	end    uint8
}

func (l *log) extent() Extent { return Extent{End: int64(l.end)} }

func (l *log) epochBefore(offset uint8) epoch {
	if offset == 0 {
		return unknownEpoch
	}
	return l.epochs[offset-1]
}

func (l *log) position(offset uint8) Position {
	return Position{Offset: int64(offset), Epoch: int32(l.epochBefore(offset)) - 1}
}

// endOfEpoch is OffsetForLeaderEpoch. Like Kafka, a log that knows no epoch up to the requested one returns the requested epoch.
func (l *log) endOfEpoch(requested epoch) (found epoch, end uint8) {
	for end < l.end && l.epochs[end] <= requested {
		end++
	}
	if found = l.epochBefore(end); found == unknownEpoch {
		found = requested
	}
	return found, end
}

// has is the test for a diverging epoch.
func (l *log) has(at Position) bool {
	if at.Epoch < 0 {
		return at.Offset <= int64(l.end)
	}
	found, end := l.endOfEpoch(epoch(at.Epoch + 1))
	return found == epoch(at.Epoch+1) && int64(end) >= at.Offset
}

func (l *log) append(offset uint8, b batch, in epoch) {
	for last := l.epochBefore(l.end); l.end < offset; l.end++ {
		l.epochs[l.end] = last
	}
	l.batches[offset], l.epochs[offset], l.end = b, in, offset+1
}

// truncate leaves a log that ends with a batch.
func (l *log) truncate(to uint8) {
	for l.end > to || l.end > 0 && l.batches[l.end-1] == gap {
		l.end--
		l.batches[l.end], l.epochs[l.end] = gap, unknownEpoch
	}
}

// continueWith appends what another log has from this log's end on.
func (l *log) continueWith(other *log) {
	for offset := l.end; offset < other.end; offset++ {
		l.append(offset, other.batches[offset], other.epochs[offset])
	}
}

// nextBatch is the offset of the first batch from an offset on, or the log end.
func (l *log) nextBatch(offset uint8) uint8 {
	for offset < l.end && l.batches[offset] == gap {
		offset++
	}
	return offset
}

// outcome is the marker below end that decides the record at an offset, or gap.
func (l *log) outcome(offset, end uint8) batch {
	for ; offset < end; offset++ {
		if l.batches[offset].isMarker() {
			return l.batches[offset]
		}
	}
	return gap
}

func (l *log) lastStableOffset(highWatermark uint8) uint8 {
	for offset := range highWatermark {
		if l.batches[offset].isTransactional() && l.outcome(offset, highWatermark) == gap {
			return offset
		}
	}
	return highWatermark
}

// view is the value of each key for a read_committed consumer, for both outcomes of the open transaction. A value is known by its
// offset and epoch; 0 is no value.
type view struct {
	ifAborted, ifCommitted [2]uint8
	isOpen                 bool
}

func (l *log) view(end uint8) (v view) {
	for offset, b := range l.batches[:end] {
		if !b.isData() {
			continue
		}
		value, outcome := uint8(offset)<<4|uint8(l.epochs[offset]), commitMarker
		if b.isTombstone() {
			value = 0
		}
		if b.isTransactional() {
			outcome = l.outcome(uint8(offset), end)
		}
		if outcome != abortMarker {
			v.ifCommitted[b.key()] = value
		}
		if outcome == commitMarker {
			v.ifAborted[b.key()] = value
		}
		v.isOpen = v.isOpen || outcome == gap
	}
	return v
}

// describe shows the leader epoch of an offset by that number of apostrophes.
func (l *log) describe() string {
	var batches []string
	for offset, b := range l.batches[:l.end] {
		batches = append(batches, batchNames[b]+strings.Repeat("'", int(max(l.epochs[offset], epochZero)-epochZero)))
	}
	return "[" + strings.Join(batches, " ") + "]"
}
