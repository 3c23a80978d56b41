package leader

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/coordinator/share/sharepartition"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
)

// header is what a record batch says about itself, and where it lies in its slice.
type header struct {
	sharepartition.Batch
	at, size      int
	producer      int64
	transactional bool
	control       bool
	// thinned says that compaction has removed some of the records, and empty that it has removed all.
	thinned, empty bool
}

// headerBytes is how much of a file is read at a time to find headers: many small batches, or
// the beginning of a large one.
const headerBytes = 4 << 10

// headersUpTo reads the headers of the whole batches, and stops with the batch that has the offset which
// reach returns for the first batch's base offset. The records stay where they are.
func headersUpTo(s *storage.Slice, reach func(first int64) int64) ([]header, error) {
	var last int64
	var out []header
	var buf []byte // from offset begin of the slice on
	begin := 0
	for at := 0; s.Len-at >= protocol.BatchHeaderLen; {
		if at+protocol.BatchHeaderLen > begin+len(buf) {
			var err error
			if buf, err = part(s, buf, at); err != nil {
				return nil, err
			}
			begin = at
		}
		b := protocol.Batch(buf[at-begin:])
		size := b.Size()
		if size < protocol.BatchHeaderLen {
			return nil, fmt.Errorf("a batch of %d bytes at offset %d", size, b.BaseOffset())
		}
		if at+size > s.Len {
			break // the cut of a read
		}
		out = append(out, header{
			Batch: sharepartition.Batch{First: b.BaseOffset(), Last: b.LastOffset()}, at: at, size: size,
			producer: b.ProducerID(), transactional: b.IsTransactional(), control: b.IsControl(),
			thinned: b.Count() <= b.LastOffsetDelta(), empty: b.Count() == 0,
		})
		if at == 0 {
			last = reach(b.BaseOffset())
		}
		if b.LastOffset() >= last {
			break
		}
		at += size
	}
	return out, nil
}

// part returns bytes of a slice from a position on.
func part(s *storage.Slice, buf []byte, at int) ([]byte, error) {
	if s.Mem != nil {
		return s.Mem[at:], nil
	}
	if buf == nil {
		buf = make([]byte, headerBytes)
	}
	buf = buf[:min(headerBytes, s.Len-at)]
	return buf, s.Fill(buf, at)
}

// trim cuts the batches off a slice that have no record which was handed out.
func trim(s *storage.Slice, batches []header, got []sharepartition.Delivery) {
	first, last := got[0].First, got[len(got)-1].Last
	begin, end := 0, 0
	for _, b := range batches {
		if b.Last < first {
			begin = b.at + b.size
		}
		if b.First <= last {
			end = b.at + b.size
		}
	}
	if s.Mem != nil {
		s.Mem = s.Mem[begin:end]
	}
	s.Off += int64(begin)
	s.Len = end - begin
}

// withoutRecords returns the range of some deliveries if they consist only of markers, empty batches and gaps. Java's share consumer
// acknowledges such a delivery, and then stops fetching.
func withoutRecords(s *storage.Slice, batches []header, got []sharepartition.Delivery) []sharepartition.Batch {
	if len(got) == 0 {
		return nil
	}
	rest := got
	for _, b := range batches {
		for len(rest) > 0 && rest[0].Last < b.First {
			rest = rest[1:]
		}
		for _, d := range rest {
			if d.First > b.Last || b.control || b.empty {
				break
			}
			if !b.thinned || s.HasRecord(b.at, b.size, d.First, d.Last) {
				return nil
			}
		}
	}
	return []sharepartition.Batch{{First: got[0].First, Last: got[len(got)-1].Last}}
}

// abortedAmong returns the ranges of batches that belong to aborted transactions: those of their
// producer from the first offset on to the marker. The marker itself goes to the member, who
// acknowledges it as a gap.
func abortedAmong(batches []header, txns []storage.AbortedTxn) []sharepartition.Batch {
	if len(txns) == 0 {
		return nil
	}
	txns = slices.Clone(txns)
	slices.SortFunc(txns, func(a, b storage.AbortedTxn) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	var out []sharepartition.Batch
	open := map[int64]bool{}
	next := 0
	for _, b := range batches {
		for next < len(txns) && txns[next].FirstOffset <= b.Last {
			open[txns[next].ProducerID] = true
			next++
		}
		if !b.transactional || !open[b.producer] {
			continue
		}
		if b.control {
			delete(open, b.producer)
			continue
		}
		out = append(out, b.Batch)
	}
	return out
}

// gapsAmong returns the offsets between batches, and those of empty batches.
func gapsAmong(batches []header) (gaps []sharepartition.Batch) {
	for i, b := range batches {
		if i > 0 && b.First > batches[i-1].Last+1 {
			gaps = append(gaps, sharepartition.Batch{First: batches[i-1].Last + 1, Last: b.First - 1})
		}
		if b.empty {
			gaps = append(gaps, b.Batch)
		}
	}
	return gaps
}
