package storage

import (
	"bytes"
	"encoding/binary"
	"io"
	"iter"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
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
	journalMagic       = "gregor journal 1"
	journalPage        = vfs.Page
	journalFileHeader  = len(journalMagic) + 8 + 8 + 4
	journalRoundHeader = 4 + 4 + 8
	journalEntryHeader = 16 + 4 + 8 + 4
	// longestRound bounds the memory of a replay, and its search for the rounds that follow a damaged one.
	longestRound = 4 * fullRoundBytes
)

var zeroPage [journalPage]byte

type journalHeader struct{ generation, salt uint64 }

func (h journalHeader) appendPage(page []byte) []byte {
	start := len(page)
	page = append(page, journalMagic...)
	page = binary.BigEndian.AppendUint64(page, h.generation)
	page = binary.BigEndian.AppendUint64(page, h.salt)
	page = binary.BigEndian.AppendUint32(page, checksum(page[start:]))
	return padToPage(page)
}

func padToPage(data []byte) []byte { return append(data, zeroPage[:-len(data)&(journalPage-1)]...) }

// appendEntryHeader is followed by size bytes of batches.
func appendEntryHeader(round []byte, key noteKey, offset, size int64) []byte {
	round = binary.BigEndian.AppendUint32(append(round, key.topic[:]...), uint32(key.partition))
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(round, uint64(offset)), uint32(size))
}

// sealRound fills in the first journalRoundHeader bytes of a round.
func sealRound(round []byte, salt uint64) {
	binary.BigEndian.PutUint32(round[4:], uint32(len(round)))
	binary.BigEndian.PutUint64(round[8:], salt)
	binary.BigEndian.PutUint32(round, checksum(round[4:]))
}

// headerState is what the beginning of a file says about it.
type headerState int

const (
	headerUnused headerState = iota
	headerIntact
	headerDamaged
	headerOfLaterFormat
)

func parseJournalHeader(data []byte) (journalHeader, headerState) {
	const version, crc = len(journalMagic) - 1, journalFileHeader - 4
	if len(data) < journalFileHeader || bytes.Equal(data[:journalFileHeader], zeroPage[:journalFileHeader]) {
		return journalHeader{}, headerUnused
	}
	intact := string(data[:version]) == journalMagic[:version] && binary.BigEndian.Uint32(data[crc:]) == checksum(data[:crc])
	switch {
	case !intact || data[version] < journalMagic[version]:
		return journalHeader{}, headerDamaged
	case data[version] > journalMagic[version]:
		return journalHeader{}, headerOfLaterFormat
	}
	numbers := data[len(journalMagic):]
	return journalHeader{binary.BigEndian.Uint64(numbers), binary.BigEndian.Uint64(numbers[8:])}, headerIntact
}

// readRounds calls use with the entries of each intact round of a file, which are valid only during that call. damaged says that rounds are
// missing although they were durable. A torn last round was never acknowledged, and is no damage.
func readRounds(file io.ReaderAt, fileSize int64, salt uint64, use func(entries []byte) error) (damaged bool, err error) {
	round := make([]byte, journalRoundHeader)
	for pos, next := int64(journalPage), int64(journalPage); pos+journalRoundHeader <= fileSize && pos <= next+longestRound; {
		if err := readFull(file, round[:journalRoundHeader], pos); err != nil {
			return false, err
		}
		size := int64(binary.BigEndian.Uint32(round[4:]))
		intact := binary.BigEndian.Uint64(round[8:]) == salt && size >= journalRoundHeader && size <= min(fileSize-pos, longestRound)
		if intact {
			round = slices.Grow(round[:0], int(size))[:size]
			if err := readFull(file, round, pos); err != nil {
				return false, err
			}
			intact = binary.BigEndian.Uint32(round) == checksum(round[4:])
		}
		if !intact {
			pos += journalPage
			continue
		}
		if err := use(round[journalRoundHeader:]); err != nil {
			return false, err
		}
		damaged = damaged || pos > next
		pos += size + -size&(journalPage-1)
		next = pos
	}
	return damaged, nil
}

// journalEntry has the batches that followed when a log ended at an offset.
type journalEntry struct {
	key     noteKey
	offset  int64
	records []byte
}

func journalEntries(round []byte) iter.Seq[journalEntry] {
	return func(yield func(journalEntry) bool) {
		for len(round) >= journalEntryHeader {
			key := noteKey{topic: TopicID(round[:16]), partition: int32(binary.BigEndian.Uint32(round[16:]))}
			offset, size := int64(binary.BigEndian.Uint64(round[20:])), int64(binary.BigEndian.Uint32(round[28:]))
			if round = round[journalEntryHeader:]; size > int64(len(round)) || !yield(journalEntry{key, offset, round[:size]}) {
				return
			}
			round = round[size:]
		}
	}
}

// batches yields each batch with the log end that it continues. A batch begins later only if the log is a copy of a compacted one.
func (e journalEntry) batches() iter.Seq2[int64, protocol.Batch] {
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
