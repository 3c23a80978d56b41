package storage

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/gregor-broker/gregor/protocol"
)

// batchFilter decides what stays of the batches of a log, in the order of their offsets, and writes that down. Kafka's
// rules (KIP-98, KIP-534):
//
//   - A record stays if its key has no later one, as far as the map reaches. A record without key goes.
//   - A record without value (a tombstone) stays until the delete horizon of its batch. The horizon is set when the batch
//     is cleaned for the first time: by then all that the tombstone deletes is gone from below it, so that from then on a
//     reader has delete.retention.ms to come by. It takes the place of the base timestamp. With the largest
//     delete.retention.ms there is no horizon, and tombstones stay.
//   - Records of aborted transactions go. A marker stays until no batch of its transaction is left, then until a horizon of
//     its own.
//   - What is left of a batch keeps its offsets, sequences, producer and epoch. A batch without records stays if its
//     producer's last sequence is in it, or if it is the last one before what is not cleaned.
//
// Three rules differ from Kafka's, so that replicas agree (internal/compaction):
//
//   - Tombstones and markers get no horizon, and stay, until the other replicas have compacted past them.
//   - Data batches lose their transactional flag. A replica may copy such a batch from one leader, and then follow another
//     leader that has removed the batch and its commit marker.
//   - The first batch of each leader epoch stays, if need be as an empty batch without a producer. A follower learns from the
//     batches where an epoch begins, and as leader tells the other replicas where to truncate.
//
// A batch whose records cannot be read stays as it is, and none of its keys counts: a relaxed topic takes it, and what a
// broken producer wrote must not end the cleaning of all others' records.
type batchFilter struct {
	keys      *offsetMap
	txns      *txnFilter
	producers map[int64]lastOfProducer
	upTo      int64 // exclusive bound of what is cleaned
	limits    removalLimits
	nowMs     int64
	cfg       *LogConfig
	inflater  *inflater
	// clearsFlag says that data batches lose their transactional flag.
	clearsFlag bool

	// epoch is the highest leader epoch so far; see epochBeforeFirstBatch.
	epoch int32
	// staying says for each record of the current batch whether it stays. A batch of a few KB can have millions.
	staying []bool

	kept, read, keyless int64 // records
	unreadable          int64 // batches
}

// epochBeforeFirstBatch is the first value of batchFilter.epoch. No epoch ends where epoch 0 begins, so a copy only needs any one batch
// of epoch 0: without it, the copy would take the gap for records of whichever epoch another replica asks about. While the log has no
// other epoch, that batch is the last one of the clean, which always stays.
func epochBeforeFirstBatch(latestEpoch int32) int32 {
	if latestEpoch > 0 {
		return -1
	}
	return 0
}

// lastOfProducer is what a log must not forget of a producer.
type lastOfProducer struct {
	dataOffset int64 // last offset of its last batch, -1 if only a marker is known
	epoch      int16
}

// batchFate says what becomes of a batch.
type batchFate struct {
	noRecords    bool // none of them stay
	evenEmpty    bool // the batch stays without records
	emptyTxn     bool // it is the marker of a transaction of which nothing is left
	tombstonesGo bool
}

// appendKept appends to dst what stays of b, which may be nothing.
func (f *batchFilter) appendKept(dst []byte, b protocol.Batch) ([]byte, error) {
	n := len(dst)
	dst, err := f.appendFiltered(dst, b)
	if err != nil {
		return dst, err
	}
	switch kept := protocol.Batch(dst[n:]); {
	case len(kept) == 0 && b.LeaderEpoch() > f.epoch:
		p := f.paramsOf(b)
		p.Producer, p.Transactional, p.Control = nil, false, false
		dst = appendEmpty(dst, b, p)
	case len(kept) > 0 && f.clearsFlag && kept.IsTransactional() && !kept.IsControl():
		kept.SetTransactional(false)
	}
	f.epoch = max(f.epoch, b.LeaderEpoch())
	return dst, nil
}

// appendFiltered is appendKept by Kafka's rules.
func (f *batchFilter) appendFiltered(dst []byte, b protocol.Batch) ([]byte, error) {
	if !b.ValidCRC() {
		return dst, &CorruptError{Reason: fmt.Sprintf("CRC of the batch at offset %d does not match", b.BaseOffset())}
	}
	f.read += int64(b.Count())
	fate := f.judge(b)
	var records payload
	staying, tombstones := 0, false
	if !fate.noRecords {
		var err error
		records, err = f.inflater.records(b)
		if isUnreadable(err) {
			f.unreadable++
			f.kept += int64(b.Count())
			return append(dst, b...), nil
		}
		if err != nil {
			return dst, err
		}
		defer f.inflater.done(&records)
		staying, tombstones = f.filterRecords(b, records.plain, fate)
	}
	f.kept += int64(staying)
	needsHorizon := (tombstones || fate.emptyTxn) && !hasHorizon(b) && f.mayGetHorizon(b)
	switch {
	case staying == 0 && fate.evenEmpty:
		return appendEmpty(dst, b, f.paramsOf(b)), nil
	case staying == 0:
		return dst, nil
	case staying == int(b.Count()) && !needsHorizon:
		return append(dst, b...), nil
	case needsHorizon:
		return f.appendRebuilt(dst, b, &records, f.nowMs+f.cfg.DeleteRetentionMs, true)
	}
	return f.appendRebuilt(dst, b, &records, b.BaseTimestamp(), b.HasDeleteHorizon())
}

// hasHorizon ignores a negative delete horizon, which older releases stored when the sum with delete.retention.ms overflowed.
func hasHorizon(b protocol.Batch) bool { return b.HasDeleteHorizon() && b.BaseTimestamp() >= 0 }

func (f *batchFilter) mayGetHorizon(b protocol.Batch) bool {
	return b.LastOffset() < f.limits.horizonBelow && f.cfg.DeleteRetentionMs <= math.MaxInt64-f.nowMs
}

func (f *batchFilter) judge(b protocol.Batch) batchFate {
	past := hasHorizon(b) && b.BaseTimestamp() <= f.nowMs && b.LastOffset() < f.limits.removeBelow
	fate := batchFate{tombstonesGo: past}
	if b.IsControl() {
		fate.emptyTxn = f.txns.marker(b)
		fate.noRecords = fate.emptyTxn && past
	} else {
		fate.noRecords = f.txns.data(b)
	}
	fate.evenEmpty = f.isLastOfProducer(b) || b.LastOffset()+1 == f.upTo
	return fate
}

func (f *batchFilter) isLastOfProducer(b protocol.Batch) bool {
	last, ok := f.producers[b.ProducerID()]
	switch {
	case !ok || b.ProducerID() < 0:
		return false
	case last.dataOffset >= 0:
		return b.LastOffset() == last.dataOffset
	}
	return b.IsControl() && b.ProducerEpoch() == last.epoch
}

// filterRecords marks and counts the records that stay. tombstones: there are some without value among them.
func (f *batchFilter) filterRecords(b protocol.Batch, plain []byte, fate batchFate) (staying int, tombstones bool) {
	f.staying = f.staying[:0]
	for rec := range f.keys.hashedRecords(b, plain) {
		stays := b.IsControl() || f.stays(rec, fate)
		if f.staying = append(f.staying, stays); stays {
			staying++
			tombstones = tombstones || rec.tombstone
		}
	}
	return staying, tombstones
}

func (f *batchFilter) stays(rec hashedRecord, fate batchFate) bool {
	if rec.offset > f.keys.last {
		return true
	}
	if !rec.keyed {
		f.keyless++
		return false
	}
	return rec.offset >= f.keys.get(rec.hash) && (!rec.tombstone || !fate.tombstonesGo)
}

// appendRebuilt appends b with only the records that stay. Timestamps stay; their deltas count from the delete horizon if
// there is one, else from the first record.
func (f *batchFilter) appendRebuilt(dst []byte, b protocol.Batch, records *payload, base int64, horizon bool) ([]byte, error) {
	plain, err := records.room(len(records.plain) + binary.MaxVarintLen64*int(b.Count())) // timestamp deltas may grow
	if err != nil {
		return dst, err
	}
	p := f.paramsOf(b)
	count, highest := int32(0), int64(math.MinInt64)
	r := protocol.NewRecordReader(records.plain, b.Count())
	for _, stays := range f.staying {
		rec, _ := r.Skim()
		if !stays {
			continue
		}
		timestamp := b.BaseTimestamp() + rec.TimestampDelta
		if b.LogAppendTime() {
			timestamp = b.MaxTimestamp() // all records have that one
		}
		if count == 0 && !horizon {
			base = timestamp
		}
		plain = r.AppendLast(plain, timestamp-base, rec.OffsetDelta)
		count, highest = count+1, max(highest, timestamp-base)
		p.LastOffsetDelta = max(b.LastOffsetDelta(), rec.OffsetDelta)
	}
	p.BaseTimestamp, p.DeleteHorizon = base, horizon
	p.Codec = b.Codec()
	p.Level = level(f.cfg, p.Codec)
	return protocol.AppendEncoded(dst, p, plain, count, highest), nil
}

// appendEmpty appends a batch without records in the place of b.
func appendEmpty(dst []byte, b protocol.Batch, p protocol.BatchParams) []byte {
	p.BaseTimestamp = -1
	n := len(dst)
	dst = protocol.AppendBatch(dst, p, nil)
	if !p.LogAppendTime {
		protocol.Batch(dst[n:]).SetMaxTimestamp(b.MaxTimestamp())
	}
	return dst
}

func (f *batchFilter) paramsOf(b protocol.Batch) protocol.BatchParams {
	p := protocol.BatchParams{
		BaseOffset: b.BaseOffset(), LeaderEpoch: b.LeaderEpoch(), LastOffsetDelta: b.LastOffsetDelta(),
		LogAppendTime: b.LogAppendTime(), LogAppendTimeMs: b.MaxTimestamp(),
		Transactional: b.IsTransactional(), Control: b.IsControl(),
	}
	if b.ProducerID() >= 0 {
		p.Producer = &protocol.Producer{ID: b.ProducerID(), Epoch: b.ProducerEpoch(), BaseSequence: b.BaseSequence()}
	}
	return p
}

// txnFilter knows which transactional batches were aborted and which markers still have batches of their transaction.
// Batches must be shown to it in the order of their offsets, from the log's first on: a marker may go only when nothing of
// its transaction was seen.
type txnFilter struct {
	aborted map[int64][]abortedTxn // by producer, ascending
	seen    map[int64]int64        // producers with batches since their last marker, and the first of these
	// entries is the transaction index of what was seen since it was taken: of aborted transactions that still have
	// batches, if only empty ones.
	entries []abortedTxn
}

func newTxnFilter(aborted []abortedTxn) *txnFilter {
	t := &txnFilter{aborted: map[int64][]abortedTxn{}, seen: map[int64]int64{}}
	for _, e := range aborted {
		t.aborted[e.producerID] = append(t.aborted[e.producerID], e)
	}
	return t
}

// data says whether a batch that is no marker belongs to an aborted transaction.
func (t *txnFilter) data(b protocol.Batch) (aborted bool) {
	if !b.IsTransactional() {
		return false
	}
	id := b.ProducerID()
	if _, ok := t.seen[id]; !ok {
		t.seen[id] = b.BaseOffset()
	}
	return t.find(id, b.BaseOffset()) != nil
}

// find returns the aborted transaction of a producer that covers offset. Those that end below are dropped: nobody asks
// for them again.
func (t *txnFilter) find(id, offset int64) *abortedTxn {
	list := t.aborted[id]
	for len(list) > 0 && list[0].lastOffset < offset {
		list = list[1:]
	}
	t.aborted[id] = list
	if len(list) > 0 && list[0].firstOffset <= offset {
		return &list[0]
	}
	return nil
}

// marker says whether nothing was seen of the transaction that the control batch ends.
func (t *txnFilter) marker(b protocol.Batch) (emptyTxn bool) {
	if b.Count() == 0 {
		return true
	}
	kind, _, err := protocol.ParseControlBatch(b)
	if err != nil || (kind != protocol.ControlAbort && kind != protocol.ControlCommit) {
		return false // of another kind, or of a time to come: not ours to remove
	}
	id := b.ProducerID()
	_, seen := t.seen[id]
	delete(t.seen, id)
	if e := t.find(id, b.LastOffset()); e != nil && seen && e.lastOffset == b.LastOffset() {
		t.entries = append(t.entries, *e)
	}
	return !seen
}

// takeEntries returns the index entries gathered since the last call.
func (t *txnFilter) takeEntries() []abortedTxn {
	e := t.entries
	t.entries = nil
	return e
}

var errMapTooSmall = errors.New("log.cleaner.dedupe.buffer.size is too small for the keys of one batch")
