package producers

import (
	"encoding/binary"
	"fmt"
	"maps"
	"sort"

	"github.com/gregor-broker/gregor/storage/format"
)

// A producer snapshot <offset>.snapshot holds the producers as of offset, in Kafka's form: version int16 (1), CRC-32C
// uint32 of what follows, count int32, then entries of 50 bytes: producer id int64, epoch int16, last sequence int32, last
// offset int64, offset delta int32, timestamp int64, coordinator epoch int32, first offset of the open transaction int64.
const (
	snapshotVersion   = 1
	snapshotHeader    = 2 + 4 + 4
	snapshotEntrySize = 8 + 2 + 4 + 8 + 4 + 8 + 4 + 8
)

// Snapshot writes the producers down, with an entry for each remembered batch: any of them may be sent again after a
// restart. Kafka writes only the last one. Of several entries it keeps the last, so that one alone has the open transaction.
func (ps *State) Snapshot() []byte {
	ids := make([]int64, 0, len(ps.byID))
	for id := range ps.byID {
		ids = append(ids, id)
	}
	sort.Slice(ids, func(i, j int) bool { return ids[i] < ids[j] })

	b := make([]byte, snapshotHeader, snapshotHeader+len(ids)*snapshotEntrySize)
	be := binary.BigEndian
	be.PutUint16(b, snapshotVersion)
	for _, id := range ids {
		p := ps.byID[id]
		for i := range p.batchesUsed - 1 {
			b = p.appendEntry(b, id, *p.batch(i), -1)
		}
		last := Batch{lastSeq: -1, LastOffset: -1}
		if l := p.last(); l != nil {
			last = *l
		}
		b = p.appendEntry(b, id, last, p.txnFirst())
	}
	be.PutUint32(b[6:], uint32((len(b)-snapshotHeader)/snapshotEntrySize))
	be.PutUint32(b[2:], format.Checksum(b[6:]))
	return b
}

func (p *producer) appendEntry(b []byte, id int64, batch Batch, txnFirst int64) []byte {
	be := binary.BigEndian
	b = be.AppendUint64(b, uint64(id))
	b = be.AppendUint16(b, uint16(p.epoch))
	b = be.AppendUint32(b, uint32(batch.lastSeq))
	b = be.AppendUint64(b, uint64(batch.LastOffset))
	b = be.AppendUint32(b, uint32(batch.offsetDelta))
	b = be.AppendUint64(b, uint64(p.timestamp()))
	b = be.AppendUint32(b, uint32(p.coordEpoch))
	return be.AppendUint64(b, uint64(txnFirst))
}

// Restore replaces the producers by those of a snapshot.
func (ps *State) Restore(name string, data []byte) error {
	if len(data) < snapshotHeader {
		return &format.CorruptError{File: name, Pos: int64(len(data)), Reason: "too short"}
	}
	be := binary.BigEndian
	if v := be.Uint16(data); v != snapshotVersion {
		return &format.CorruptError{File: name, Reason: fmt.Sprintf("version %d", v)}
	}
	if format.Checksum(data[6:]) != be.Uint32(data[2:]) {
		return &format.CorruptError{File: name, Pos: 2, Reason: "CRC does not match"}
	}
	n := int64(int32(be.Uint32(data[6:])))
	if n < 0 || n*snapshotEntrySize != int64(len(data)-snapshotHeader) {
		return &format.CorruptError{File: name, Pos: 6, Reason: fmt.Sprintf("%d entries in %d bytes", n, len(data))}
	}
	ps.Reset()
	for b := data[snapshotHeader:]; len(b) > 0; b = b[snapshotEntrySize:] {
		id := int64(be.Uint64(b))
		p := &producer{
			epoch:      int16(be.Uint16(b[8:])),
			coordEpoch: int32(be.Uint32(b[34:])),
			heard:      ps.clock,
		}
		last := Batch{
			lastSeq:     int32(be.Uint32(b[10:])),
			LastOffset:  int64(be.Uint64(b[14:])),
			offsetDelta: int32(be.Uint32(b[22:])),
			Timestamp:   int64(be.Uint64(b[26:])),
		}
		if last.lastSeq >= 0 {
			if earlier := ps.byID[id]; earlier != nil && earlier.epoch == p.epoch {
				p.newest, p.more, p.batchesUsed = earlier.newest, earlier.more, earlier.batchesUsed
			}
			p.remember(last)
		} else {
			p.extended().timestamp = last.Timestamp
		}
		p.setTxnFirst(int64(be.Uint64(b[38:])))
		ps.byID[id] = p
		if p.txnFirst() >= 0 {
			ps.open = append(ps.open, openTxn{id, p.txnFirst()})
		}
	}
	sort.Slice(ps.open, func(i, j int) bool { return ps.open[i].firstOffset < ps.open[j].firstOffset })
	return nil
}

// RestoreKeepingGuards is Restore for a log that has had no marker since it gave out its guards, whose writes may be waiting for the
// coordinator.
func (ps *State) RestoreKeepingGuards(name string, data []byte) error {
	unverified := maps.Clone(ps.unverified)
	err := ps.Restore(name, data)
	ps.unverified = unverified
	return err
}
