package judge

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
)

// Journal has the batches in the journal of a log directory. It is read without the broker's code, by the format that
// storage/journal/format.go describes.
type Journal map[journaledLog][]journaledSpan

type journaledLog struct {
	topic     [16]byte
	partition int32
}

// journaledSpan continues a log that ends at after.
type journaledSpan struct {
	after int64
	Span
}

const (
	journalMagic = "gregor journal 1"
	journalPage  = 4096
	roundHeader  = 16
	entryHeader  = 32
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ReadJournal takes the contents of the journal's files, in any order. Each counts up to its first round that is not intact.
func ReadJournal(files [][]byte) Journal {
	files = slices.DeleteFunc(slices.Clone(files), func(f []byte) bool { return len(f) < journalPage || !bytes.HasPrefix(f, []byte(journalMagic)) })
	generation := func(f []byte) uint64 { return binary.BigEndian.Uint64(f[len(journalMagic):]) }
	slices.SortFunc(files, func(a, b []byte) int { return cmp.Compare(generation(a), generation(b)) })
	j := Journal{}
	for _, f := range files {
		salt := f[len(journalMagic)+8:][:8]
		for at := journalPage; at+roundHeader <= len(f); {
			round := f[at:]
			size := int(binary.BigEndian.Uint32(round[4:]))
			if size < roundHeader || size > len(round) || !bytes.Equal(round[8:roundHeader], salt) ||
				binary.BigEndian.Uint32(round) != crc32.Checksum(round[4:size], castagnoli) {
				break
			}
			j.add(round[roundHeader:size])
			at += (size + journalPage - 1) / journalPage * journalPage
		}
	}
	return j
}

func (j Journal) add(entries []byte) {
	for len(entries) > 0 {
		log := journaledLog{[16]byte(entries), int32(binary.BigEndian.Uint32(entries[16:]))}
		after, size := int64(binary.BigEndian.Uint64(entries[20:])), binary.BigEndian.Uint32(entries[28:])
		j[log] = slices.DeleteFunc(j[log], func(s journaledSpan) bool { return s.End > after })
		for b := range protocol.Batches(entries[entryHeader:][:size]) {
			j[log] = append(j[log], journaledSpan{after, Span{b.BaseOffset(), b.LastOffset() + 1, b.LeaderEpoch()}})
			after = b.LastOffset() + 1
		}
		entries = entries[entryHeader+size:]
	}
}

// Continue returns the batches that follow, without a hole, on a log that ends at an offset.
func (j Journal) Continue(topic [16]byte, partition int32, end int64) (batches []Span) {
	for _, s := range j[journaledLog{topic, partition}] {
		if s.after == end {
			batches, end = append(batches, s.Span), s.End
		}
	}
	return batches
}
