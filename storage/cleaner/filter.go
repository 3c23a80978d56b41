package cleaner

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/inflate"
	"github.com/gregor-broker/gregor/storage/logconfig"
)

// Filter decides what stays of the batches of a log, in the order of their offsets, and writes that down. Kafka's
// rules (KIP-98, KIP-534):
//
//   - A record stays if its key has no later one, as far as the map reaches.
//   - A record without value (a tombstone) stays until the delete horizon of its batch. The horizon is set when the batch
//     is cleaned for the first time: by then all that the tombstone deletes is gone from below it, so that from then on a
//     reader has delete.retention.ms to come by. It takes the place of the base timestamp. With the largest
//     delete.retention.ms there is no horizon, and tombstones stay.
//   - Records of aborted transactions go. A marker stays until no batch of its transaction is left, then until a horizon of
//     its own.
//   - What is left of a batch keeps its offsets, sequences, producer and epoch. A batch without records stays if its
//     producer's last sequence is in it, or if it is the last one before what is not cleaned.
//
// In a log that follows the rules of internal/compaction, three rules differ from Kafka's, so that replicas agree:
//
//   - Tombstones and markers stay until delete.retention.ms after all replicas have compacted past them. The log's Notes have
//     that time, so batches get no horizon, and a horizon that they have does not count.
//   - Data batches lose their transactional flag. A replica may copy such a batch from one leader, and then follow another
//     leader that has removed the batch and its commit marker. Every marker then looks like that of an empty transaction, so a
//     marker that Kafka would keep without its record stays whole: several clients fail at an empty control batch.
//   - The first batch of each leader epoch stays, if need be as a placeholder: an empty batch without a producer. A follower learns
//     from the batches where an epoch begins, and as leader tells the other replicas where to truncate.
//
// Unlike in Kafka, a record without a key stays, because no later record replaces it. Such records are from before the topic was compacted.
//
// A batch whose records cannot be read stays as it is, and none of its keys counts: a relaxed topic takes it, and what a
// broken producer wrote must not end the cleaning of all others' records.
type Filter struct {
	Keys      *OffsetMap
	Txns      *TxnFilter
	Producers map[int64]LastOfProducer
	UpTo      int64 // exclusive bound of what is cleaned
	Limits    RemovalLimits
	Cfg       *logconfig.Config
	Inflater  *inflate.Inflater

	// Epoch is the highest leader epoch so far; see EpochBeforeFirstBatch.
	Epoch int32
	// staying says for each record of the current batch whether it stays. A batch of a few KB can have millions.
	staying []bool
	// early is how many records of the current batch are tombstones or markers that may not go yet. waiting sums them up.
	early   int
	Waiting waitingRuns

	Kept, Read int64 // records
	Unreadable int64 // batches
}

// EpochBeforeFirstBatch is the first value of Filter.epoch. No epoch ends where epoch 0 begins, so a copy only needs any one batch
// of epoch 0: without it, the copy would take the gap for records of whichever epoch another replica asks about. While the log has no
// other epoch, that batch is the last one of the clean, which always stays.
func EpochBeforeFirstBatch(latestEpoch int32) int32 {
	if latestEpoch > 0 {
		return -1
	}
	return 0
}

// LastOfProducer is what a log must not forget of a producer.
type LastOfProducer struct {
	DataOffset int64 // last offset of its last batch, -1 if only a marker is known
	Epoch      int16
	Timestamp  int64 // of its last batch or marker
}

// batchFate says what becomes of a batch.
type batchFate struct {
	noRecords    bool // none of them stay
	evenEmpty    bool // the batch stays without records
	emptyTxn     bool // it is the marker of a transaction of which nothing is left
	tombstonesGo bool
}

// AppendKept appends to dst what stays of b, which may be nothing.
func (f *Filter) AppendKept(dst []byte, b protocol.Batch) ([]byte, error) {
	n := len(dst)
	dst, err := f.appendFiltered(dst, b)
	if err != nil {
		return dst, err
	}
	kept := protocol.Batch(dst[n:])
	if f.early > 0 && b.LastOffset() <= f.Keys.Last {
		f.Waiting.add(b.LastOffset()+1, int64(len(kept))*int64(f.early)/int64(kept.Count()))
	}
	switch {
	case len(kept) == 0 && f.Limits.FollowsRules && b.LeaderEpoch() > f.Epoch:
		p := f.paramsOf(b)
		p.Producer, p.Transactional, p.Control = nil, false, false
		dst = appendEmpty(dst, b, p)
	case len(kept) > 0 && f.Limits.FollowsRules && kept.IsTransactional() && !kept.IsControl():
		kept.SetTransactional(false)
	}
	f.Epoch = max(f.Epoch, b.LeaderEpoch())
	return dst, nil
}

// appendFiltered is AppendKept by Kafka's rules.
func (f *Filter) appendFiltered(dst []byte, b protocol.Batch) ([]byte, error) {
	if !b.ValidCRC() {
		return dst, &format.CorruptError{Reason: fmt.Sprintf("CRC of the batch at offset %d does not match", b.BaseOffset())}
	}
	f.Read += int64(b.Count())
	f.early = 0
	fate := f.judge(b)
	var records inflate.Payload
	staying, tombstones := 0, 0
	if !fate.noRecords {
		var err error
		records, err = f.Inflater.Records(b)
		if inflate.IsUnreadable(err) {
			f.Unreadable++
			f.Kept += int64(b.Count())
			return append(dst, b...), nil
		}
		if err != nil {
			return dst, err
		}
		defer f.Inflater.Done(&records)
		staying, tombstones = f.filterRecords(b, records.Plain, fate)
	}
	f.Kept += int64(staying)
	needsHorizon := (tombstones > 0 || fate.emptyTxn) && !hasHorizon(b) && f.setsHorizons()
	if !fate.tombstonesGo { // what stays for another reason must not make the log due again and again
		if f.early = tombstones; b.IsControl() {
			f.early = staying
		}
	}
	switch {
	case staying == 0 && fate.evenEmpty:
		return appendEmpty(dst, b, f.paramsOf(b)), nil
	case staying == 0:
		return dst, nil
	case staying == int(b.Count()) && !needsHorizon:
		return append(dst, b...), nil
	case needsHorizon:
		return f.appendRebuilt(dst, b, &records, f.Limits.NowMs+f.Cfg.DeleteRetentionMs, true)
	}
	return f.appendRebuilt(dst, b, &records, b.BaseTimestamp(), b.HasDeleteHorizon())
}

// setsHorizons is false under the rules, and if a horizon would overflow.
func (f *Filter) setsHorizons() bool {
	return !f.Limits.FollowsRules && f.Cfg.DeleteRetentionMs <= math.MaxInt64-f.Limits.NowMs
}

// hasHorizon ignores a negative delete horizon, which older releases stored when the sum with delete.retention.ms overflowed. STORED(0.4)
func hasHorizon(b protocol.Batch) bool { return b.HasDeleteHorizon() && b.BaseTimestamp() >= 0 }

func (f *Filter) judge(b protocol.Batch) batchFate {
	past := f.Limits.allow(b)
	fate := batchFate{tombstonesGo: past, evenEmpty: f.isLastOfProducer(b) || b.LastOffset()+1 == f.UpTo}
	if b.IsControl() {
		fate.emptyTxn = f.Txns.marker(b)
		fate.noRecords = fate.emptyTxn && past && (!fate.evenEmpty || !f.Limits.FollowsRules)
	} else {
		fate.noRecords = f.Txns.data(b)
	}
	return fate
}

func (f *Filter) isLastOfProducer(b protocol.Batch) bool {
	last, ok := f.Producers[b.ProducerID()]
	switch {
	case !ok || b.ProducerID() < 0:
		return false
	case last.DataOffset >= 0:
		return b.LastOffset() == last.DataOffset
	}
	// Kafka keeps all markers of the epoch, without their records. Whole markers would pile up, and the last one has the epoch too.
	return b.IsControl() && b.ProducerEpoch() == last.Epoch && (!f.Limits.FollowsRules || b.MaxTimestamp() == last.Timestamp)
}

// filterRecords marks and counts the records that stay. tombstones is how many of them have no value.
func (f *Filter) filterRecords(b protocol.Batch, plain []byte, fate batchFate) (staying, tombstones int) {
	f.staying = f.staying[:0]
	for rec := range f.Keys.hashedRecords(b, plain) {
		stays := b.IsControl() || f.stays(rec, fate)
		if f.staying = append(f.staying, stays); stays {
			staying++
			if rec.tombstone {
				tombstones++
			}
		}
	}
	return staying, tombstones
}

func (f *Filter) stays(rec hashedRecord, fate batchFate) bool {
	if rec.offset > f.Keys.Last || !rec.keyed {
		return true
	}
	return rec.offset >= f.Keys.get(rec.hash) && (!rec.tombstone || !fate.tombstonesGo)
}

// appendRebuilt appends b with only the records that stay. Timestamps stay; their deltas count from the delete horizon if
// there is one, else from the first record.
func (f *Filter) appendRebuilt(dst []byte, b protocol.Batch, records *inflate.Payload, base int64, horizon bool) ([]byte, error) {
	plain, err := records.Buffer(len(records.Plain) + binary.MaxVarintLen64*int(b.Count())) // timestamp deltas may grow
	if err != nil {
		return dst, err
	}
	p := f.paramsOf(b)
	count, highest := int32(0), int64(math.MinInt64)
	r := protocol.NewRecordReader(records.Plain, b.Count())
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
	p.Level = f.Cfg.Level(p.Codec)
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

func (f *Filter) paramsOf(b protocol.Batch) protocol.BatchParams {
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

// TxnFilter knows which transactional batches were aborted and which markers still have batches of their transaction.
// Batches must be shown to it in the order of their offsets, from the log's first on: a marker may go only when nothing of
// its transaction was seen.
type TxnFilter struct {
	aborted map[int64][]index.AbortedTxn // by producer, ascending
	seen    map[int64]int64              // producers with batches since their last marker, and the first of these
	// entries is the transaction index of what was seen since it was taken: of aborted transactions that still have
	// batches, if only empty ones.
	entries []index.AbortedTxn
}

func NewTxnFilter(aborted []index.AbortedTxn) *TxnFilter {
	t := &TxnFilter{aborted: map[int64][]index.AbortedTxn{}, seen: map[int64]int64{}}
	for _, e := range aborted {
		t.aborted[e.ProducerID] = append(t.aborted[e.ProducerID], e)
	}
	return t
}

// data says whether a batch that is no marker belongs to an aborted transaction.
func (t *TxnFilter) data(b protocol.Batch) (aborted bool) {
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
func (t *TxnFilter) find(id, offset int64) *index.AbortedTxn {
	list := t.aborted[id]
	for len(list) > 0 && list[0].LastOffset < offset {
		list = list[1:]
	}
	t.aborted[id] = list
	if len(list) > 0 && list[0].FirstOffset <= offset {
		return &list[0]
	}
	return nil
}

// marker says whether nothing was seen of the transaction that the control batch ends.
func (t *TxnFilter) marker(b protocol.Batch) (emptyTxn bool) {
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
	if e := t.find(id, b.LastOffset()); e != nil && seen && e.LastOffset == b.LastOffset() {
		t.entries = append(t.entries, *e)
	}
	return !seen
}

// TakeEntries returns the index entries gathered since the last call.
func (t *TxnFilter) TakeEntries() []index.AbortedTxn {
	e := t.entries
	t.entries = nil
	return e
}

// ErrMapTooSmall says that a clean cannot make progress.
var ErrMapTooSmall = errors.New("log.cleaner.dedupe.buffer.size is too small for the keys of one batch")

// RemovalLimits say which tombstones and markers a clean may remove.
type RemovalLimits struct {
	RemoveBelow int64
	// FollowsRules says that RemoveBelow includes delete.retention.ms. Otherwise the delete horizon of the batch must have passed too.
	FollowsRules bool
	NowMs        int64
}

// allow reports whether the tombstones or the marker of a batch may go.
func (m RemovalLimits) allow(b protocol.Batch) bool {
	return b.LastOffset() < m.RemoveBelow && (m.FollowsRules || hasHorizon(b) && b.BaseTimestamp() <= m.NowMs)
}
