package storage

import (
	"errors"
	"sort"

	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/producers"
)

// abortedAmong returns the aborted transactions with records in [from, upTo), as a consumer is told of them.
func (l *Log) abortedAmong(segs []*segment, from, upTo int64) ([]AbortedTxn, error) {
	var out []AbortedTxn
	err := l.eachAborted(segs, from, upTo, func(e index.AbortedTxn) { out = append(out, AbortedTxn{e.ProducerID, e.FirstOffset}) })
	if err != nil {
		return nil, l.lookupError(err)
	}
	return out, nil
}

// abortedBetween returns the index entries of the aborted transactions with records in [from, upTo).
func (l *Log) abortedBetween(segs []*segment, from, upTo int64) ([]index.AbortedTxn, error) {
	var out []index.AbortedTxn
	err := l.eachAborted(segs, from, upTo, func(e index.AbortedTxn) { out = append(out, e) })
	return out, err
}

// eachAborted calls f for the aborted transactions with records in [from, upTo), wherever their markers are. The cost depends
// neither on the aborts before from nor on the number of later segments without aborts.
func (l *Log) eachAborted(segs []*segment, from, upTo int64, f func(index.AbortedTxn)) error {
	for i := max(floorSegment(segs, from), 0); i < len(segs); i++ {
		var entries []index.AbortedTxn
		var err error
		if i, entries, err = l.nextWithAborts(segs, i); err != nil {
			return err
		}
		first := sort.Search(len(entries), func(n int) bool { return entries[n].LastOffset >= from })
		for _, e := range entries[first:] {
			if e.FirstOffset < upTo {
				f(e)
			}
			if e.LastStableOffset >= upTo {
				return nil // whatever ended later began later
			}
		}
	}
	return nil
}

// nextWithAborts returns the first segment from segs[from] on that has abort markers, or else the last segment, with its
// transaction index. The segments on the way remember the result, so that the next search skips them in one step.
func (l *Log) nextWithAborts(segs []*segment, from int) (found int, entries []index.AbortedTxn, err error) {
	for found = from; ; found = skipWithoutAborts(segs, found) {
		if entries, err = l.abortedIn(segs, found); err != nil {
			return 0, nil, err
		}
		if len(entries) > 0 || found == len(segs)-1 {
			break
		}
	}
	for i := from; i < found; {
		next := skipWithoutAborts(segs, i)
		segs[i].noAbortsUntil.Store(segs[found])
		i = next
	}
	return found, entries, nil
}

// skipWithoutAborts returns where to look after segs[i], which has no abort marker. What the segment remembers holds as long as
// the remembered segment is part of the log: a truncation that could bring aborts into the segments between removes that one.
func skipWithoutAborts(segs []*segment, i int) int {
	if until := segs[i].noAbortsUntil.Load(); until != nil {
		if j := floorSegment(segs, until.base); j > i && segs[j] == until {
			return j
		}
	}
	return i + 1
}

// abortedIn returns the transaction index of segment i, rebuilt if the file is corrupt.
func (l *Log) abortedIn(segs []*segment, i int) ([]index.AbortedTxn, error) {
	entries, err := segs[i].txns.All()
	var corrupt *CorruptError
	if !errors.As(err, &corrupt) {
		return entries, err
	}
	if err := l.rebuildTxns(segs, i); err != nil {
		return nil, err
	}
	return segs[i].txns.All()
}

// abortedEntry is for the transaction that the last batch of ps has aborted.
func abortedEntry(ps *producers.State, done producers.EndedTxn) index.AbortedTxn {
	return index.AbortedTxn{ProducerID: done.ProducerID, FirstOffset: done.FirstOffset, LastOffset: done.LastOffset, LastStableOffset: ps.StableAfter(done)}
}
