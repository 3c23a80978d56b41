package storage

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"

	"github.com/gregor-broker/gregor/protocol"
)

// A file of the journal has pages of 4 KiB. All numbers are big-endian.
//
//	first page   "gregor journal 1", the generation (uint64), the salt (uint64), a CRC-32C of these, and zeros.
//	             Only zeros if the file is not in use.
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
	journalPage        = 4096
	journalFileHeader  = len(journalMagic) + 8 + 8 + 4
	journalRoundHeader = 4 + 4 + 8
	journalEntryHeader = 16 + 4 + 8 + 4
)

var zeroPage [journalPage]byte

type journalHeader struct{ generation, salt uint64 }

func (h journalHeader) appendPage(page []byte) []byte {
	start := len(page)
	page = append(page, journalMagic...)
	page = binary.BigEndian.AppendUint64(page, h.generation)
	page = binary.BigEndian.AppendUint64(page, h.salt)
	page = binary.BigEndian.AppendUint32(page, crc32.Checksum(page[start:], castagnoli))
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
	binary.BigEndian.PutUint32(round, crc32.Checksum(round[4:], castagnoli))
}

// parsedJournalFile has the intact rounds of a file, without their headers.
type parsedJournalFile struct {
	journalHeader
	rounds [][]byte
	// damaged says that rounds are missing although they were durable. A torn last round was never acknowledged, and is no damage.
	damaged bool
}

func parseJournalFile(data []byte) (f parsedJournalFile) {
	if len(data) < journalFileHeader || bytes.Equal(data[:journalFileHeader], zeroPage[:journalFileHeader]) {
		return f
	}
	numbers := data[len(journalMagic):]
	h := journalHeader{binary.BigEndian.Uint64(numbers), binary.BigEndian.Uint64(numbers[8:])}
	if !bytes.HasPrefix(data, h.appendPage(nil)[:journalFileHeader]) {
		return parsedJournalFile{damaged: true}
	}
	f.journalHeader = h
	skipped := false
	for pos := journalPage; pos+journalRoundHeader <= len(data); {
		size := intactRoundSize(data[pos:], h.salt)
		if size == 0 {
			skipped, pos = true, pos+journalPage
			continue
		}
		f.rounds, f.damaged = append(f.rounds, data[pos+journalRoundHeader:pos+size]), skipped
		pos += size + -size&(journalPage-1)
	}
	return f
}

// intactRoundSize is 0 unless data begins with a round that has this salt.
func intactRoundSize(data []byte, salt uint64) int {
	size := int64(binary.BigEndian.Uint32(data[4:]))
	if binary.BigEndian.Uint64(data[8:]) != salt || size < journalRoundHeader || size > int64(len(data)) ||
		binary.BigEndian.Uint32(data) != crc32.Checksum(data[4:size], castagnoli) {
		return 0
	}
	return int(size)
}

// journaledBatch continues a log that ends at the offset after. It begins later only if the log is a copy of a compacted one.
type journaledBatch struct {
	after int64
	protocol.Batch
}

// journaledBatches are the batches of each log, by ascending offset.
type journaledBatches map[noteKey][]journaledBatch

// addRound takes the entries of the next round. The batches point into it.
func (all journaledBatches) addRound(entries []byte) {
	for len(entries) >= journalEntryHeader {
		key := noteKey{TopicID(entries[:16]), int32(binary.BigEndian.Uint32(entries[16:]))}
		offset, size := int64(binary.BigEndian.Uint64(entries[20:])), int64(binary.BigEndian.Uint32(entries[28:]))
		if entries = entries[journalEntryHeader:]; size > int64(len(entries)) {
			return
		}
		batches := all[key]
		for len(batches) > 0 && batches[len(batches)-1].LastOffset() >= offset {
			batches = batches[:len(batches)-1]
		}
		for b := range protocol.Batches(entries[:size]) {
			if b.BaseOffset() < offset || b.LastOffset() < b.BaseOffset() || !b.ValidCRC() {
				break
			}
			batches, offset = append(batches, journaledBatch{offset, b}), b.LastOffset()+1
		}
		all[key], entries = batches, entries[size:]
	}
}
