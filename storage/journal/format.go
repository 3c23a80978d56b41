package journal

import (
	"bytes"
	"encoding/binary"
	"io"
	"iter"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A file of the journal has pages of 4 KiB. All numbers are big-endian.
//
//	first page   "gregor journal 1", the generation (uint64), the salt (uint64), a CRC-32C of these, and zeros.
//	             Only zeros if the file is not in use. A later format has another last character, and the same place for the CRC.
//	a round      a CRC-32C of the rest, the round's length (uint32), the salt, and entries. Zeros fill its last page, so that a torn
//	             write cannot damage an earlier round.
//	an entry     a topic id, a partition (int32), an offset (int64), a length (uint32), and that many bytes: the batches that followed
//	             when the log ended at that offset. It replaces what earlier entries have from that offset on, so an entry without
//	             batches is a truncation.
//
// The file with the lower generation is older. The salt is random for each use of a file. It tells the rounds from those of an earlier
// use, and from a producer's bytes that look like a round.

const (
	magic           = "gregor journal 1"
	page            = vfs.Page
	fileHeaderSize  = len(magic) + 8 + 8 + 4
	roundHeaderSize = 4 + 4 + 8
	entryHeaderSize = 16 + 4 + 8 + 4
	// longestRound bounds the memory of a replay, and its search for the rounds that follow a damaged one.
	longestRound = 4 * fullRoundBytes
)

var zeroPage [page]byte

type fileHeader struct{ generation, salt uint64 }

func (h fileHeader) appendPage(page []byte) []byte {
	start := len(page)
	page = append(page, magic...)
	page = binary.BigEndian.AppendUint64(page, h.generation)
	page = binary.BigEndian.AppendUint64(page, h.salt)
	page = binary.BigEndian.AppendUint32(page, format.Checksum(page[start:]))
	return padToPage(page)
}

func padToPage(data []byte) []byte { return append(data, zeroPage[:-len(data)&(page-1)]...) }

// appendEntryHeader is followed by size bytes of batches.
func appendEntryHeader(round []byte, key format.LogID, offset, size int64) []byte {
	round = binary.BigEndian.AppendUint32(append(round, key.Topic[:]...), uint32(key.Partition))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(round, uint64(offset)), uint32(size))
}

// sealRound fills in the first roundHeaderSize bytes of a round.
func sealRound(round []byte, salt uint64) {
	binary.BigEndian.PutUint32(round[4:], uint32(len(round)))
	binary.BigEndian.PutUint64(round[8:], salt)
	binary.BigEndian.PutUint32(round, format.Checksum(round[4:]))
}

// headerState is what the beginning of a file says about it.
type headerState int

const (
	headerUnused headerState = iota
	headerIntact
	headerDamaged
	headerOfLaterFormat
)

func parseHeader(data []byte) (fileHeader, headerState) {
	const version, crc = len(magic) - 1, fileHeaderSize - 4
	if len(data) < fileHeaderSize || bytes.Equal(data[:fileHeaderSize], zeroPage[:fileHeaderSize]) {
		return fileHeader{}, headerUnused
	}
	intact := string(data[:version]) == magic[:version] && binary.BigEndian.Uint32(data[crc:]) == format.Checksum(data[:crc])
	switch {
	case !intact || data[version] < magic[version]:
		return fileHeader{}, headerDamaged
	case data[version] > magic[version]:
		return fileHeader{}, headerOfLaterFormat
	}
	numbers := data[len(magic):]
	return fileHeader{binary.BigEndian.Uint64(numbers), binary.BigEndian.Uint64(numbers[8:])}, headerIntact
}

// readRounds calls use with the entries of each intact round of a file, which are valid only during that call. damaged says that rounds are
// missing although they were durable. A torn last round was never acknowledged, and is no damage.
func readRounds(file io.ReaderAt, fileSize int64, salt uint64, use func(entries []byte) error) (damaged bool, err error) {
	round := make([]byte, roundHeaderSize)
	for pos, next := int64(page), int64(page); pos+roundHeaderSize <= fileSize && pos <= next+longestRound; {
		if err := vfs.ReadFull(file, round[:roundHeaderSize], pos); err != nil {
			return false, err
		}
		size := int64(binary.BigEndian.Uint32(round[4:]))
		intact := binary.BigEndian.Uint64(round[8:]) == salt && size >= roundHeaderSize && size <= min(fileSize-pos, longestRound)
		if intact {
			round = slices.Grow(round[:0], int(size))[:size]
			if err := vfs.ReadFull(file, round, pos); err != nil {
				return false, err
			}
			intact = binary.BigEndian.Uint32(round) == format.Checksum(round[4:])
		}
		if !intact {
			pos += page
			continue
		}
		if err := use(round[roundHeaderSize:]); err != nil {
			return false, err
		}
		damaged = damaged || pos > next
		pos += size + -size&(page-1)
		next = pos
	}
	return damaged, nil
}

// Entry has the batches that followed when a log ended at an offset.
type Entry struct {
	Key     format.LogID
	offset  int64
	records []byte
}

func entriesOf(round []byte) iter.Seq[Entry] {
	return func(yield func(Entry) bool) {
		for len(round) >= entryHeaderSize {
			key := format.LogID{Topic: format.TopicID(round[:16]), Partition: int32(binary.BigEndian.Uint32(round[16:]))}
			offset, size := int64(binary.BigEndian.Uint64(round[20:])), int64(binary.BigEndian.Uint32(round[28:]))
			if round = round[entryHeaderSize:]; size > int64(len(round)) || !yield(Entry{key, offset, round[:size]}) {
				return
			}
			round = round[size:]
		}
	}
}

// Batches yields each batch with the log end that it continues. A batch begins later only if the log is a copy of a compacted one.
func (e Entry) Batches() iter.Seq2[int64, protocol.Batch] {
	return func(yield func(int64, protocol.Batch) bool) {
		after := e.offset
		for b := range protocol.Batches(e.records) {
			if b.BaseOffset() < after || b.LastOffset() < b.BaseOffset() || !b.ValidCRC() || !yield(after, b) {
				return
			}
			after = b.LastOffset() + 1
		}
	}
}
