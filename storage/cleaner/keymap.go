package cleaner

import (
	"errors"
	"iter"
	"math/bits"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/inflate"
)

// OffsetMap maps keys to their last offset, as the cleaner needs it: with a fixed amount of memory per key, whatever its
// length, and no way to delete. A key is known by 128 bits of its hash; two keys with the same hash would pass for one, so
// it is a hash that nobody finds collisions for. Open addressing with linear probing over one table.
type OffsetMap struct {
	hasher keyHasher
	slots  []mapSlot
	used   int
	most   int   // keys that it takes
	Last   int64 // everything up to here is in it
	// prefetched only keeps the compiler from dropping the reads of prefetch.
	prefetched int64
}

// mapSlot is 24 bytes, as Kafka's: what log.cleaner.dedupe.buffer.size buys is the same.
type mapSlot struct {
	hash keyHash
	next int64 // offset + 1; 0: the slot is free
}

const BytesPerKey = 24

// smallMapLoad is how full a map gets whose size is not at its limit. Searches get long in a fuller map: for a new key, 5
// slots on average at this load, and 50 at 0.9.
const smallMapLoad = 2.0 / 3

// NewOffsetMap makes a map of at most size bytes that may become full to the given load. It takes no more memory than
// records keys need at smallMapLoad.
func NewOffsetMap(size int64, load float64, records int64) *OffsetMap {
	slots := size / BytesPerKey
	if load <= 0 || load > 1 {
		load = 0.9
	}
	if enough := float64(records)/min(load, smallMapLoad) + 2; enough < float64(slots) {
		slots = int64(enough)
	}
	// One slot stays free, so that every search ends.
	m := &OffsetMap{hasher: newKeyHasher(), slots: make([]mapSlot, max(slots, 2)), Last: -1}
	m.most = min(max(int(float64(slots)*load), 1), len(m.slots)-1)
	return m
}

// home is the slot at which the search for a key begins.
func (m *OffsetMap) home(h keyHash) int {
	i, _ := bits.Mul64(h.high, uint64(len(m.slots)))
	return int(i)
}

// find returns the slot of a key, or the free one where it belongs.
func (m *OffsetMap) find(h keyHash) *mapSlot {
	for i := m.home(h); ; {
		s := &m.slots[i]
		if s.next == 0 || s.hash == h {
			return s
		}
		if i++; i == len(m.slots) {
			i = 0
		}
	}
}

// put notes that a key is at offset; offsets must not descend. It says false if there is no room for one more key.
func (m *OffsetMap) put(h keyHash, offset int64) bool {
	s := m.find(h)
	if s.next == 0 {
		if m.used >= m.most {
			return false
		}
		m.used++
	}
	s.hash, s.next = h, offset+1
	return true
}

// get returns the last offset of a key, or -1.
func (m *OffsetMap) get(h keyHash) int64 { return m.find(h).next - 1 }

// hashedRecord is what the cleaner needs of a record.
type hashedRecord struct {
	hash             keyHash
	offset           int64
	keyed, tombstone bool
}

// hashedRecords yields the records of a batch with the hashes of their keys. plain is the batch's decompressed payload.
//
// In a large map nearly every lookup misses the CPU's cache. So hashedRecords reads the slots for several records before it
// yields them, and the CPU waits for all these reads at once.
func (m *OffsetMap) hashedRecords(b protocol.Batch, plain []byte) iter.Seq[hashedRecord] {
	return func(yield func(hashedRecord) bool) {
		var ahead [32]hashedRecord
		r := protocol.NewRecordReader(plain, b.Count())
		for n := len(ahead); n == len(ahead); {
			for n = 0; n < len(ahead); n++ {
				rec, ok := r.Skim()
				if !ok {
					break
				}
				ahead[n] = hashedRecord{offset: b.BaseOffset() + int64(rec.OffsetDelta), keyed: rec.Key != nil, tombstone: rec.Key != nil && rec.Value == nil}
				if rec.Key != nil {
					ahead[n].hash = m.hasher.hash(rec.Key)
				}
			}
			m.prefetch(ahead[:n])
			for _, rec := range ahead[:n] {
				if !yield(rec) {
					return
				}
			}
		}
	}
}

// prefetch reads the first three cache lines of each record's search.
func (m *OffsetMap) prefetch(records []hashedRecord) {
	sum, last := int64(0), len(m.slots)-1
	for i := range records {
		at := m.home(records[i].hash)
		sum += m.slots[at].next + m.slots[min(at+2, last)].next + m.slots[min(at+5, last)].next
	}
	m.prefetched = sum
}

// Utilization is how much of the room for keys is used, from 0 to 1.
func (m *OffsetMap) Utilization() float64 { return float64(m.used) / float64(m.most) }

// ErrMapFull says that the map has no room for another key.
var ErrMapFull = errors.New("storage: the offset map is full")

// AddBatch puts the keys of a batch from an offset on into the map, all or none as far as last goes.
func (m *OffsetMap) AddBatch(b protocol.Batch, from int64, txns *TxnFilter, in *inflate.Inflater) error {
	if b.LastOffset() < from {
		return nil
	}
	if !b.ValidCRC() {
		return &format.CorruptError{Reason: "CRC does not match"}
	}
	if !b.IsControl() && !txns.data(b) {
		if err := m.addKeys(b, from, in); err != nil {
			return err
		}
	}
	m.Last = max(m.Last, b.LastOffset())
	return nil
}

func (m *OffsetMap) addKeys(b protocol.Batch, from int64, in *inflate.Inflater) error {
	records, err := in.Records(b)
	if inflate.IsUnreadable(err) {
		return nil // it stays, and so does what came before of its keys
	}
	if err != nil {
		return err
	}
	defer in.Done(&records)
	for rec := range m.hashedRecords(b, records.Plain) {
		if rec.keyed && rec.offset >= from && !m.put(rec.hash, rec.offset) {
			return ErrMapFull
		}
	}
	return nil
}
