package journal

import (
	"bytes"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func parseJournal(t *testing.T, file []byte) (rounds [][]byte, damaged bool) {
	header, state := parseHeader(file)
	if state != headerIntact {
		return nil, state != headerUnused
	}
	damaged, err := readRounds(bytes.NewReader(file), int64(len(file)), header.salt, func(round []byte) error {
		rounds = append(rounds, slices.Clone(round))
		return nil
	})
	testutil.Must(t, err)
	return rounds, damaged
}

func FuzzJournal(f *testing.F) {
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: 3}, threeRecords)
	entry := append(appendEntryHeader(nil, format.LogID{Topic: format.TopicID{7}, Partition: 1}, 2, int64(len(batch))), batch...)
	f.Add(slices.Concat(entry, appendEntryHeader(nil, format.LogID{Topic: format.TopicID{7}, Partition: 1}, 4, 0), entry))
	f.Fuzz(func(t *testing.T, entries []byte) {
		header := fileHeader{generation: 1, salt: 2}
		parseJournal(t, entries)
		parseJournal(t, append(header.appendPage(nil), entries...))

		round := append(make([]byte, roundHeaderSize), entries...)
		sealRound(round, header.salt)
		rounds, damaged := parseJournal(t, padToPage(append(header.appendPage(nil), round...)))
		if damaged || len(rounds) != 1 || !bytes.Equal(rounds[0], entries) {
			t.Fatalf("a sealed round became %q, and damaged is %t", rounds, damaged)
		}
		all, summary := slices.Collect(entriesOf(entries)), Summary{logs: map[format.LogID]*summarizedLog{}}
		for n, e := range all {
			summary.note(n, e)
		}
		ends := map[format.LogID]int64{}
		for n, e := range all {
			for after, b := range e.Batches() {
				if b.LastOffset() >= summary.logs[e.Key].truncationAfter(n) || after < 0 {
					continue
				}
				if !b.ValidCRC() || b.BaseOffset() < after || after < ends[e.Key] {
					t.Fatalf("entry %d has a batch at %d that follows %d, after a batch that ends at %d", n, b.BaseOffset(), after, ends[e.Key])
				}
				ends[e.Key] = b.LastOffset() + 1
			}
		}
	})
}

var threeRecords = []protocol.Record{{Value: []byte("1")}, {Value: []byte("2"), OffsetDelta: 1}, {Value: []byte("3"), OffsetDelta: 2}}
