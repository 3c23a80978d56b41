package kafka

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/gregor-broker/gregor/protocol"
)

const (
	// maxDumpedBatch bounds the memory for the records of one batch, packed and unpacked.
	maxDumpedBatch = 256 << 20
	// checksumStart is the first byte of a batch that its CRC covers.
	checksumStart = 21
)

// headerAt reads the header of the batch at a position. It is nil where no whole batch begins.
func (f *segmentFile) headerAt(position int64) (protocol.Batch, error) {
	if position < 0 || f.size-position < protocol.BatchHeaderLen {
		return nil, nil
	}
	header := make(protocol.Batch, protocol.BatchHeaderLen)
	if _, err := f.ReadAt(header, position); err != nil {
		return nil, err
	}
	if size := int64(header.Size()); header.Magic() != protocol.Magic2 || size < protocol.BatchHeaderLen || size > f.size-position {
		return nil, nil
	}
	return header, nil
}

func (d *dumper) dumpLog(ctx context.Context, f *segmentFile) error {
	fmt.Fprintln(d.out, "Log starting offset:", f.base)
	previous := int64(-1)
	for position := int64(0); position < f.size && ctx.Err() == nil; {
		header, err := f.headerAt(position)
		if err != nil {
			return err
		}
		end := f.size
		if header != nil {
			end = position + int64(header.Size())
		}
		if d.has("max-bytes") && end > d.maxBytes {
			break
		}
		if header == nil {
			fmt.Fprintf(d.out, "Found %d invalid bytes at the end of %s\n", f.size-position, filepath.Base(f.Name()))
			d.incomplete.Store(true)
			break
		}
		if err := d.printBatch(f, header, position); err != nil {
			return err
		}
		if d.decode != nil || d.has("deep-iteration") {
			if err := d.printRecords(f, header, position, &previous); err != nil {
				d.damaged("Unreadable records in ", f, "  Batch at position %d: %v", position, err)
			}
		}
		position = end
	}
	return nil
}

func timestampType(b protocol.Batch) string {
	if b.LogAppendTime() {
		return "LogAppendTime"
	}
	return "CreateTime"
}

func (d *dumper) printBatch(f *segmentFile, b protocol.Batch, position int64) error {
	sum, err := f.checksum(position+checksumStart, position+int64(b.Size()))
	if err != nil {
		return err
	}
	if sum != b.CRC() {
		d.incomplete.Store(true)
	}
	fmt.Fprintf(d.out, "baseOffset: %d lastOffset: %d count: %d baseSequence: %d lastSequence: %d producerId: %d producerEpoch: %d",
		b.BaseOffset(), b.LastOffset(), b.Count(), b.BaseSequence(), b.LastSequence(), b.ProducerID(), b.ProducerEpoch())
	fmt.Fprintf(d.out, " partitionLeaderEpoch: %d isTransactional: %t isControl: %t deleteHorizonMs: %s",
		b.LeaderEpoch(), b.IsTransactional(), b.IsControl(), optionalLong(b.BaseTimestamp(), b.HasDeleteHorizon()))
	_, err = fmt.Fprintf(d.out, " position: %d %s: %d size: %d magic: %d compresscodec: %s crc: %d isvalid: %t\n",
		position, timestampType(b), b.MaxTimestamp(), b.Size(), b.Magic(), b.Codec(), b.CRC(), sum == b.CRC())
	return err
}

// printRecords prints a line for each record. previous is the offset of the last one that was printed.
func (d *dumper) printRecords(f *segmentFile, header protocol.Batch, position int64, previous *int64) error {
	if header.Size() > maxDumpedBatch {
		return fmt.Errorf("it is larger than %d MiB", maxDumpedBatch>>20)
	}
	batch := make(protocol.Batch, header.Size())
	if _, err := f.ReadAt(batch, position); err != nil {
		return err
	}
	if batch.Count() == 0 && len(batch.Payload()) == 0 {
		return nil // compaction has emptied the batch, which may still name a codec
	}
	reader := batch.Records(maxDumpedBatch)
	for r := range reader.All {
		offset := header.BaseOffset() + int64(r.OffsetDelta)
		if offset != *previous+1 { // no damage: compaction leaves gaps
			d.note("Non-consecutive offsets in ", f, "  %d is followed by %d", *previous, offset)
		}
		*previous = offset
		line := ""
		if !d.has("skip-record-metadata") {
			line = recordMetadata(header, r, offset)
		}
		if d.decode != nil && !header.IsControl() {
			text, err := d.decode(r, offset)
			if err != nil {
				text = fmt.Sprintf(" key: Error at offset %d, skipping. %v", offset, err)
				d.incomplete.Store(true)
			}
			line += text
		}
		if line != "" {
			fmt.Fprint(d.out, "|")
		}
		fmt.Fprintln(d.out, line)
	}
	return reader.Err()
}

func recordMetadata(b protocol.Batch, r protocol.Record, offset int64) string {
	at, sequence := b.BaseTimestamp()+r.TimestampDelta, int32(-1)
	if b.LogAppendTime() {
		at = b.MaxTimestamp()
	}
	if b.BaseSequence() >= 0 && r.OffsetDelta >= 0 {
		sequence = protocol.NextSequence(b.BaseSequence(), r.OffsetDelta)
	}
	size := func(field []byte) int {
		if field == nil {
			return -1
		}
		return len(field)
	}
	var keys []string
	for _, h := range r.Headers {
		keys = append(keys, string(h.Key))
	}
	text := fmt.Sprintf(" offset: %d %s: %d keySize: %d valueSize: %d sequence: %d headerKeys: [%s]",
		offset, timestampType(b), at, size(r.Key), size(r.Value), sequence, strings.Join(keys, ","))
	if b.IsControl() {
		text += controlRecord(r)
	}
	return text
}

func controlRecord(r protocol.Record) string {
	kind, badKey := protocol.ParseControlType(r.Key)
	epoch, badValue := protocol.ParseCoordinatorEpoch(r.Value)
	if badKey != nil || badValue != nil || kind != protocol.ControlAbort && kind != protocol.ControlCommit {
		return fmt.Sprintf(" controlType: UNKNOWN(%d)", kind)
	}
	return fmt.Sprintf(" endTxnMarker: %s coordinatorEpoch: %d", strings.ToUpper(kind.String()), epoch)
}
