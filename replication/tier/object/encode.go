package object

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"

	"github.com/gregor-broker/gregor/storage"
)

// A footer is a header, five arrays and a trailer. All numbers are big-endian and of fixed width, in the order of the fields of
// header, Chunk, Aborted, storage.EpochStart, Entry (for groups, and for objects) and trailer. So the names of these fields may
// change, but a change of their types or their order needs a new version.
type header struct {
	Start, End                               int64
	Chunks, Aborted, Epochs, Groups, Objects uint32
}

type trailer struct {
	// FooterBytes includes the trailer.
	FooterBytes uint32
	Version     uint16
	Magic       [6]byte
	// CRC is the CRC-32C of the footer up to this field.
	CRC uint32
}

const (
	version      = 1
	magic        = "gregor"
	trailerBytes = 16
	// maxFooterBytes exceeds the footer of an object that consists of nothing but abort markers.
	maxFooterBytes = 64 << 20
)

// castagnoli is a read-only table.
var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrDamaged is in the chain of every error that says that an object is not what was written.
var ErrDamaged = errors.New("the object is damaged")

func damaged(format string, args ...any) error {
	return fmt.Errorf("%w: %s", ErrDamaged, fmt.Sprintf(format, args...))
}

func (f *Footer) header() header {
	return header{f.Start, f.End, uint32(len(f.Chunks)), uint32(len(f.Aborted)), uint32(len(f.Epochs)), uint32(len(f.Groups)), uint32(len(f.Objects))}
}

func (h header) footerBytes() int64 {
	size := func(v any, n uint32) int64 { return int64(binary.Size(v)) * int64(n) }
	return size(h, 1) + size(Chunk{}, h.Chunks) + size(Aborted{}, h.Aborted) + size(storage.EpochStart{}, h.Epochs) +
		size(Entry{}, h.Groups) + size(Entry{}, h.Objects) + trailerBytes
}

// Encode returns the bytes that follow the object's batches.
func (f *Footer) Encode() []byte {
	h := f.header()
	b := make([]byte, 0, h.footerBytes())
	end := trailer{FooterBytes: uint32(cap(b)), Version: version, Magic: [6]byte([]byte(magic))}
	for _, part := range []any{h, f.Chunks, f.Aborted, f.Epochs, f.Groups, f.Objects, end} {
		var err error
		if b, err = binary.Append(b, binary.BigEndian, part); err != nil {
			panic(fmt.Sprintf("object: %T has no fixed size", part))
		}
	}
	binary.BigEndian.PutUint32(b[len(b)-4:], crc32.Checksum(b[:len(b)-4], castagnoli))
	return b
}

// parseTrailer reads the trailer at the end of b.
func parseTrailer(b []byte) (t trailer, err error) {
	if len(b) < trailerBytes {
		return t, damaged("it is too short for a footer")
	}
	if _, err := binary.Decode(b[len(b)-trailerBytes:], binary.BigEndian, &t); err != nil {
		return t, err
	}
	if string(t.Magic[:]) != magic || t.FooterBytes < trailerBytes || t.FooterBytes > maxFooterBytes {
		return t, damaged("it does not end with a footer")
	}
	return t, nil
}

// ParseFooter reads what Encode wrote.
func ParseFooter(b []byte) (*Footer, error) {
	t, err := parseTrailer(b)
	switch {
	case err != nil:
		return nil, err
	case int(t.FooterBytes) != len(b) || t.CRC != crc32.Checksum(b[:len(b)-4], castagnoli):
		return nil, damaged("the CRC of its footer does not match")
	case t.Version != version:
		return nil, fmt.Errorf("the object has version %d, and this gregor reads version %d", t.Version, version)
	}
	var h header
	n, err := binary.Decode(b, binary.BigEndian, &h)
	if err != nil || h.footerBytes() != int64(len(b)) {
		return nil, damaged("the counts in its footer do not match the footer's size")
	}
	f := &Footer{
		Start: h.Start, End: h.End, Chunks: sized[Chunk](h.Chunks), Aborted: sized[Aborted](h.Aborted),
		Epochs: sized[storage.EpochStart](h.Epochs), Groups: sized[Entry](h.Groups), Objects: sized[Entry](h.Objects),
	}
	for _, part := range []any{f.Chunks, f.Aborted, f.Epochs, f.Groups, f.Objects} {
		b = b[n:]
		if n, err = binary.Decode(b, binary.BigEndian, part); err != nil {
			return nil, err
		}
	}
	if err := f.check(); err != nil {
		return nil, err
	}
	return f, nil
}

func sized[T any](n uint32) []T {
	if n == 0 {
		return nil
	}
	return make([]T, n)
}

// check verifies what readers rely on: the chunks cover the batches, and the list has no gap and ends with the object.
func (f *Footer) check() error {
	if len(f.Chunks) == 0 || len(f.Objects) == 0 {
		return damaged("its footer is empty")
	}
	position, end := int64(0), f.Start
	for i, c := range f.Chunks {
		if c.Position != position || c.Bytes <= 0 || c.End <= max(end, c.Offset) || i > 0 && c.Offset < end {
			return damaged("chunk %d does not follow the previous chunk", i)
		}
		position, end = position+int64(c.Bytes), c.End
	}
	self := f.Self()
	if f.Start < 0 || end != f.End || self.Start != f.Start || self.Name.End != f.End || self.Bytes != position ||
		int64(self.FooterBytes) != f.header().footerBytes() {
		return damaged("its chunks do not match its entry in the list")
	}
	end = -1
	for _, entries := range [][]Entry{f.Groups, f.Objects} {
		for _, e := range entries {
			if end >= 0 && e.Start != end || e.Start < 0 || e.Name.End <= e.Start || e.Name.Series != self.Name.Series {
				return damaged("its list of objects has a gap at offset %d", e.Start)
			}
			end = e.Name.End
		}
	}
	return nil
}
