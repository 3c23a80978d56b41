package tier

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
)

// mostLookups bounds the lookups that run or whose results are kept. Each that runs has a goroutine.
const mostLookups = 50_000

var errTooManyLookups = fmt.Errorf("%w: more than %d lookups in the bucket at once", kerr.KafkaStorageError, mostLookups)

type questionKind int

const (
	askChunk questionKind = iota
	askOffsetForTime
	askMaxTime
	askTimeNear
	askEpochEnd
)

// question identifies a lookup within a partition. start and end are the cold offsets, where the result depends on them.
type question struct {
	kind                 questionKind
	argument, start, end int64
}

// lookup is a search through footers. Its result is kept for a while, because the reader gets it only at its next try.
type lookup struct {
	load
	found storage.TimestampOffset
	// asked says that a reader waits for the chunk that the lookup locates, which read-ahead alone does not.
	asked bool
}

// search is the work of one lookup. Its methods block.
type search struct {
	*Reader
	log     replication.ColdLog
	footers object.Footers
}

// startLookup returns the lookup for a question, and runs work if there is none yet. The caller holds mu.
func (r *Reader) startLookup(p *coldPartition, log replication.ColdLog, q question, work func(search, *lookup)) (*lookup, error) {
	l := p.lookups[q]
	if l != nil && !l.dueAgain() {
		return l, nil
	}
	if l == nil {
		if r.lookups >= mostLookups {
			return nil, errTooManyLookups
		}
		r.lookups++
	}
	l = &lookup{load: newLoad()}
	p.lookups[q] = l
	r.spawn(func() { work(search{r, log, r.footersOf(p)}, l) })
	return l, nil
}

// dropLookup forgets a lookup that has ended. The caller holds mu.
func (r *Reader) dropLookup(p *coldPartition, q question) {
	delete(p.lookups, q)
	r.lookups--
}

// locate finds the chunk of an offset, and goes on to load that chunk. It never returns nil. The caller holds mu.
func (r *Reader) locate(p *coldPartition, log replication.ColdLog, offset int64, asked bool) error {
	q := question{kind: askChunk, argument: offset}
	if l := p.lookups[q]; l != nil && l.err != nil && !l.asked && asked {
		r.dropLookup(p, q) // a failure of read-ahead may be long past
	}
	l, err := r.startLookup(p, log, q, func(s search, l *lookup) {
		footer, err := s.footerAt(offset)
		r.mu.Lock()
		defer r.unlock()
		if r.finish(p, &l.load, err); err != nil {
			return
		}
		r.dropLookup(p, q)
		of := layoutOf(footer)
		index := of.ChunkAt(offset)
		switch c, _ := p.find(offset); {
		case c == nil && l.asked:
			r.enqueue(p, of, index).asked = true
		case c == nil:
			r.loadAhead(p, of, index)
		}
	})
	if err != nil {
		return err
	}
	l.asked = l.asked || asked
	return l.result()
}

// answer returns the result of a lookup that depends on nothing but its argument and the cold offsets.
func (r *Reader) answer(log replication.ColdLog, kind questionKind, argument int64, find func(search) (storage.TimestampOffset, error)) (storage.TimestampOffset, error) {
	r.mu.Lock()
	defer r.unlock()
	p := r.partitionOf(log)
	l, err := r.startLookup(p, log, question{kind, argument, log.Key.Start, log.End}, func(s search, l *lookup) {
		found, err := find(s)
		r.mu.Lock()
		defer r.unlock()
		l.found = found
		r.finish(p, &l.load, err)
	})
	if err != nil {
		return storage.TimestampOffset{}, err
	}
	return l.found, l.result()
}

// OffsetForTime implements replication.Cold.
func (r *Reader) OffsetForTime(log replication.ColdLog, ts int64) (storage.TimestampOffset, error) {
	return r.answer(log, askOffsetForTime, ts, func(s search) (storage.TimestampOffset, error) { return s.offsetForTime(ts) })
}

// MaxTime implements replication.Cold.
func (r *Reader) MaxTime(log replication.ColdLog) (int64, error) {
	found, err := r.answer(log, askMaxTime, 0, func(s search) (found storage.TimestampOffset, err error) {
		found.Timestamp, err = s.maxTime()
		return found, err
	})
	return found.Timestamp, err
}

// TimeNear implements replication.Cold.
func (r *Reader) TimeNear(log replication.ColdLog, offset int64) (int64, error) {
	found, err := r.answer(log, askTimeNear, offset, func(s search) (found storage.TimestampOffset, err error) {
		footer, err := s.footerAt(offset)
		if err == nil {
			found.Timestamp = footer.Chunks[footer.ChunkAt(offset)].FirstTimestamp
		}
		return found, err
	})
	return found.Timestamp, err
}

// EpochEnd implements replication.Cold.
func (r *Reader) EpochEnd(log replication.ColdLog, epoch int32) (replication.EpochEnd, error) {
	found, err := r.answer(log, askEpochEnd, int64(epoch), func(s search) (storage.TimestampOffset, error) { return s.epochEnd(epoch) })
	return replication.EpochEnd{Epoch: found.LeaderEpoch, EndOffset: found.Offset}, err
}

func (s search) head() (object.Ref, error) {
	head, ok := object.Head(s.log.Key)
	if !ok {
		return head, fmt.Errorf("%w: the tier key names the object %q", object.ErrDamaged, s.log.Key.Object.Name)
	}
	return head, nil
}

// each visits the footers of the objects above the log start that want accepts, the oldest first, until visit returns false.
func (s search) each(want func(object.Entry) bool, visit func(*object.Footer) (bool, error)) error {
	head, err := s.head()
	if err != nil {
		return err
	}
	for entry, err := range object.Walk(s.ctx, s.footers, head, func(e object.Entry) bool { return e.Name.End > s.log.Key.Start && want(e) }) {
		if err != nil {
			return err
		}
		footer, err := s.footers(s.ctx, entry.Ref)
		if err != nil {
			return err
		}
		if more, err := visit(footer); !more || err != nil {
			return err
		}
	}
	return nil
}

// footerAt returns the footer of the object that has an offset.
func (s search) footerAt(offset int64) (found *object.Footer, err error) {
	err = s.each(object.Above(offset), func(f *object.Footer) (bool, error) {
		found = f
		return false, nil
	})
	// Going on with a later object would skip records.
	if err == nil && (found == nil || found.Start > offset || found.ChunkAt(offset) == len(found.Chunks)) {
		err = fmt.Errorf("%w: the list in %s has no object for offset %d", object.ErrDamaged, s.log.Key.Object.Name, offset)
	}
	return found, err
}

// eachRecord visits the records of a chunk from the log start on, in the batches whose greatest timestamp is ts or later, until
// stop returns true. It returns that record.
func (s search) eachRecord(c object.Chunk, ts int64, stop func(ts int64) bool) (found storage.TimestampOffset, ok bool, err error) {
	var held *chunk
	if err := replication.Await(s.ctx, func() (err error) {
		held, err = s.hold(s.log, c.End-1)
		return err
	}); err != nil {
		return found, false, err
	}
	defer s.releaseServed(held)
	for rest := held.data; len(rest) > 0 && !ok && err == nil; {
		var batch protocol.Batch
		if batch, rest, err = protocol.NextBatch(rest); err == nil && batch.MaxTimestamp() >= ts && batch.LastOffset() >= s.log.Key.Start {
			found, ok, err = s.log.Local.FirstRecord(batch, func(offset, ts int64) bool { return offset >= s.log.Key.Start && stop(ts) })
		}
	}
	return found, ok, err
}

// releaseServed releases a chunk that no consumer may come for.
func (r *Reader) releaseServed(c *chunk) {
	r.mu.Lock()
	c.wasServed = true
	r.mu.Unlock()
	r.release(c)
}

func (s search) offsetForTime(ts int64) (storage.TimestampOffset, error) {
	result := storage.TimestampOffset{Timestamp: -1, Offset: replication.Unknown, LeaderEpoch: -1}
	err := s.each(func(e object.Entry) bool { return e.Start < s.log.End && e.MaxTimestamp >= ts }, func(f *object.Footer) (bool, error) {
		for _, c := range f.Chunks[f.ChunkAt(s.log.Key.Start):] {
			if c.MaxTimestamp < ts || c.Offset >= s.log.End {
				continue
			}
			found, ok, err := s.eachRecord(c, ts, func(recordTime int64) bool { return recordTime >= ts })
			if ok {
				result = found
			}
			if ok || err != nil {
				return false, err
			}
		}
		return true, nil
	})
	return result, err
}

// maxTime takes the timestamps from the list of objects. It looks closer only where the log start has cut something off.
func (s search) maxTime() (int64, error) {
	start, greatest := s.log.Key.Start, int64(-1)
	cutOff := func(e object.Entry) bool {
		if e.Start >= start && e.Start < s.log.End {
			greatest = max(greatest, e.MaxTimestamp)
		}
		return e.Start < start
	}
	err := s.each(cutOff, func(f *object.Footer) (bool, error) {
		for _, c := range f.Chunks[f.ChunkAt(start):] {
			if c.Offset >= start {
				greatest = max(greatest, c.MaxTimestamp)
			} else if _, _, err := s.eachRecord(c, 0, func(ts int64) bool { greatest = max(greatest, ts); return false }); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	return greatest, err
}

// epochEnd returns the greatest epoch that is not above epoch, and the offset at which the next epoch begins.
func (s search) epochEnd(epoch int32) (storage.TimestampOffset, error) {
	end := storage.TimestampOffset{Offset: replication.Unknown, LeaderEpoch: epoch}
	err := s.each(func(e object.Entry) bool { return e.LastEpoch > epoch }, func(f *object.Footer) (bool, error) {
		for i, next := range f.Epochs {
			if next.Epoch <= epoch {
				continue
			}
			// As on disk, an epoch before all that are left ends where the log starts.
			if end.Offset = max(next.StartOffset, s.log.Key.Start); i > 0 && next.StartOffset > s.log.Key.Start {
				end.LeaderEpoch = f.Epochs[i-1].Epoch
			}
			break
		}
		return false, nil
	})
	return end, err
}
