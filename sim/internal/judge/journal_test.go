package judge

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
)

// journalEntry is of partition 0 of the topic with the zero id. It has a batch of one record for each leader epoch.
func journalEntry(offset int64, epochs ...int32) []byte {
	var batches []byte
	for i, epoch := range epochs {
		b := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{}, []protocol.Record{{}}))
		b.SetBaseOffset(offset + int64(i))
		b.SetLeaderEpoch(epoch)
		batches = append(batches, b...)
	}
	header := binary.BigEndian.AppendUint64(make([]byte, 20), uint64(offset))
	return append(binary.BigEndian.AppendUint32(header, uint32(len(batches))), batches...)
}

// journalFile has one entry in each round.
func journalFile(generation uint64, entries ...[]byte) []byte {
	file := make([]byte, (1+len(entries))*journalPage)
	binary.BigEndian.PutUint64(file[copy(file, journalMagic):], generation)
	for i, entry := range entries {
		round := file[(1+i)*journalPage:][:roundHeader+len(entry)]
		copy(round[roundHeader:], entry)
		binary.BigEndian.PutUint32(round[4:], uint32(len(round)))
		binary.BigEndian.PutUint32(round, crc32.Checksum(round[4:], castagnoli))
	}
	return file
}

func TestJournalContinuesALog(t *testing.T) {
	older := journalFile(1, journalEntry(5, 1), journalEntry(6, 1, 1))
	torn := slices.Clone(older)
	torn[2*journalPage+roundHeader+entryHeader]++
	for name, tc := range map[string]struct {
		files [][]byte
		end   int64
		want  []Span
	}{
		"from its end":       {[][]byte{older}, 6, []Span{{6, 7, 1}, {7, 8, 1}}},
		"not across a hole":  {[][]byte{older}, 4, nil},
		"up to a torn round": {[][]byte{torn}, 5, []Span{{5, 6, 1}}},
		"after a truncation": {[][]byte{journalFile(2, journalEntry(6), journalEntry(6, 2)), older}, 5, []Span{{5, 6, 1}, {6, 7, 2}}},
	} {
		if got := ReadJournal(tc.files).Continue([16]byte{}, 0, tc.end); !slices.Equal(got, tc.want) {
			t.Errorf("%s: got %v, want %v", name, got, tc.want)
		}
	}
}
