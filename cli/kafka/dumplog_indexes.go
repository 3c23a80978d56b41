package kafka

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"path/filepath"
	"strings"

	"github.com/gregor-broker/gregor/protocol"
)

// The entries of the files beside a log, field by field as they are on disk.
type (
	offsetEntry struct{ Offset, Position int32 }
	timeEntry   struct {
		Timestamp int64
		Offset    int32
	}
	abortedEntry struct {
		Version                                               int16
		ProducerID, FirstOffset, LastOffset, LastStableOffset int64
	}
	snapshotHeader struct {
		Version int16
		CRC     uint32
		Count   int32
	}
	producerEntry struct {
		ID               int64
		Epoch            int16
		LastSequence     int32
		LastOffset       int64
		OffsetDelta      int32
		Timestamp        int64
		CoordinatorEpoch int32
		TxnFirstOffset   int64
	}
)

// eachEntry visits the entries in the rest of a file. Zeros end it, because Kafka fills the
// indexes of an active segment with them.
func eachEntry[T comparable](f *segmentFile, visit func(T) error) error {
	in := bufio.NewReader(f)
	for {
		var entry, zero T
		switch err := binary.Read(in, binary.BigEndian, &entry); {
		case errors.Is(err, io.ErrUnexpectedEOF):
			return fmt.Errorf("it ends within an entry of %d bytes", binary.Size(entry))
		case err != nil && !errors.Is(err, io.EOF):
			return err
		case entry == zero:
			return nil
		}
		if err := visit(entry); err != nil {
			return err
		}
	}
}

// checkOrder is the sanity check of an index: whole entries whose offsets do not fall.
func checkOrder[T comparable](d *dumper, f *segmentFile, offset func(T) int32) error {
	var previous int32
	err := eachEntry(f, func(e T) error {
		if offset(e) < previous {
			return fmt.Errorf("offset %d follows %d", f.base+int64(offset(e)), f.base+int64(previous))
		}
		previous = offset(e)
		return nil
	})
	if err == nil {
		fmt.Fprintln(d.out, f.Name(), "passed sanity check.")
	}
	return err
}

// openLog opens the log that an index belongs to.
func (f *segmentFile) openLog() (*segmentFile, error) {
	return openSegmentFile(strings.TrimSuffix(f.Name(), filepath.Ext(f.Name())) + ".log")
}

// lastOffset is -1 where there is no batch.
func lastOffset(header protocol.Batch) int64 {
	if header == nil {
		return -1
	}
	return header.LastOffset()
}

func (d *dumper) dumpIndex(f *segmentFile) error {
	if f.size == 0 {
		fmt.Fprintln(d.out, f.Name(), "is empty.")
		return nil
	}
	if d.has("index-sanity-check") {
		return checkOrder(d, f, func(e offsetEntry) int32 { return e.Offset })
	}
	log, err := f.openLog()
	if err != nil {
		return err
	}
	defer log.Close()
	return eachEntry(f, func(e offsetEntry) error {
		offset := f.base + int64(e.Offset)
		header, err := log.headerAt(int64(e.Position))
		if err == nil && lastOffset(header) != offset {
			d.damaged("Mismatches in :", f, "  Index offset: %d, log offset: %d", offset, lastOffset(header))
		}
		if !d.has("verify-index-only") {
			fmt.Fprintf(d.out, "offset: %d position: %d\n", offset, e.Position)
		}
		return err
	})
}

func (d *dumper) dumpTimeIndex(f *segmentFile) error {
	if d.has("index-sanity-check") {
		return checkOrder(d, f, func(e timeEntry) int32 { return e.Offset })
	}
	log, err := f.openLog()
	if err != nil {
		return err
	}
	defer log.Close()
	position, previous := int64(0), int64(-1)
	return eachEntry(f, func(e timeEntry) error {
		offset := f.base + int64(e.Offset)
		// Entries ascend, so one walk through the log serves them all.
		header, err := log.headerAt(position)
		for header != nil && header.LastOffset() < offset {
			position += int64(header.Size())
			header, err = log.headerAt(position)
		}
		switch {
		case err != nil:
			return err
		case header == nil || header.LastOffset() != offset:
			d.damaged("The following indexed offsets are not found in :", f, "Indexed offset: %d, found log offset: %d", offset, lastOffset(header))
		case header.MaxTimestamp() != e.Timestamp:
			d.damaged("Found timestamp mismatch in :", f, "  Index timestamp: %d, log timestamp: %d", e.Timestamp, header.MaxTimestamp())
		}
		if e.Timestamp <= previous {
			d.damaged("Found out of order timestamp in :", f, "  Index timestamp: %d, Previously indexed timestamp: %d", e.Timestamp, previous)
		}
		previous = e.Timestamp
		if !d.has("verify-index-only") {
			fmt.Fprintf(d.out, "timestamp: %d offset: %d\n", e.Timestamp, offset)
		}
		return nil
	})
}

func (d *dumper) dumpTxnIndex(f *segmentFile) error {
	return eachEntry(f, func(e abortedEntry) error {
		_, err := fmt.Fprintf(d.out, "version: %d producerId: %d firstOffset: %d lastOffset: %d lastStableOffset: %d\n",
			e.Version, e.ProducerID, e.FirstOffset, e.LastOffset, e.LastStableOffset)
		return err
	})
}

func (d *dumper) dumpSnapshot(f *segmentFile) error {
	const afterCRC = 6
	var header snapshotHeader
	if err := binary.Read(f, binary.BigEndian, &header); err != nil {
		return fmt.Errorf("it has no header: %w", err)
	}
	switch sum, err := f.checksum(afterCRC, f.size); {
	case err != nil:
		return err
	case header.Version != 1:
		return fmt.Errorf("its version %d is not known", header.Version)
	case sum != header.CRC:
		d.complain("Snapshot is corrupt (CRC is no longer valid). Stored crc: %d. Computed crc: %d", header.CRC, sum)
		return nil
	}
	return eachEntry(f, func(p producerEntry) error {
		fmt.Fprintf(d.out, "producerId: %d producerEpoch: %d coordinatorEpoch: %d currentTxnFirstOffset: %s lastTimestamp: %d",
			p.ID, p.Epoch, p.CoordinatorEpoch, optionalLong(p.TxnFirstOffset, p.TxnFirstOffset >= 0), p.Timestamp)
		if p.LastOffset >= 0 {
			first := (p.LastSequence - p.OffsetDelta) & math.MaxInt32 // sequences wrap
			fmt.Fprintf(d.out, " firstSequence: %d lastSequence: %d lastOffset: %d offsetDelta: %d timestamp: %d", first, p.LastSequence, p.LastOffset, p.OffsetDelta, p.Timestamp)
		}
		return d.out.WriteByte('\n')
	})
}
