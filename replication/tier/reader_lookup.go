package tier

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
)

// mostLookups bounds the lookups that run or whose results are kept, and the chunks in the queue. Each lookup that runs has a goroutine.
const mostLookups = 50_000

var errTooManyLookups = fmt.Errorf("%w: more than %d lookups in the bucket at once", replication.ErrColdRead, mostLookups)

type queryKind int

const (
	askChunk queryKind = iota
	askOffsetForTime
	askMaxTime
	askTimeNear
	askEpochEnd
)

// query identifies a lookup within a partition. start and end are the cold offsets, if the result depends on them.
type query struct {
	kind                 queryKind
	argument, start, end int64
}

// lookup is a search through footers. Its result is kept for a while, because the reader gets it only at its next try.
type lookup struct {
	load
	found storage.TimestampOffset
}

// Join implements replication.ColdLoad.
func (l *lookup) Join() {
	l.reader.mu.Lock()
	defer l.reader.mu.Unlock()
	l.join()
}

// Leave implements replication.ColdLoad.
func (l *lookup) Leave() {
	l.reader.mu.Lock()
	defer l.reader.mu.Unlock()
	l.leave()
}

// search is the work of one lookup. Its methods block.
type search struct {
	*Reader
	partition *coldPartition
	log       replication.ColdLog
	chain     object.Chain
}

func (r *Reader) newSearch(p *coldPartition, log replication.ColdLog, kind queryKind) search {
	turns := r.footers.searchTurns
	if kind == askChunk {
		turns = r.footers.readTurns
	}
	chain := r.chainOf(p, log.Key, turns)
	if r.o.Gaps != nil {
		chain.Gaps = r.o.Gaps(log.Topic, log.Partition)
	}
	return search{r, p, log, chain}
}

// startLookup returns the lookup for a question, and runs work if there is none yet. The caller holds mu.
func (r *Reader) startLookup(p *coldPartition, log replication.ColdLog, q query, work func(search, *lookup)) (*lookup, error) {
	l := p.lookups[q]
	if l != nil && !l.dueAgain() {
		return l, nil
	}
	if l == nil {
		if r.lookups+len(r.chunks.queue) >= mostLookups {
			return nil, errTooManyLookups
		}
		r.lookups++
	}
	l = &lookup{load: r.newLoad()}
	l.began, p.lookups[q] = time.Now(), l
	r.spawn(func() { work(r.newSearch(p, log, q.kind), l) })
	return l, nil
}

// dropLookup forgets a lookup that has ended. The caller holds mu.
func (r *Reader) dropLookup(p *coldPartition, q query) {
	delete(p.lookups, q)
	r.lookups--
}

// locate has the chunk of an offset found and loaded for a reader. It never returns nil. The caller holds mu.
func (r *Reader) locate(p *coldPartition, log replication.ColdLog, offset int64) error {
	q := query{kind: askChunk, argument: offset}
	if l := p.lookups[q]; l != nil && l.err != nil {
		if l.turn != 0 && !l.dueAgain() { // a failure of read-ahead may be long past
			return l.result(l)
		}
		r.dropLookup(p, q)
	}
	if log.OnlyLoaded {
		return errNotLoading
	}
	l, err := r.startLocating(p, log, offset)
	if err != nil {
		return err
	}
	l.ask(log)
	return &replication.Pending{Done: l.done, Load: l, Bytes: int(min(log.Key.Bytes, object.ChunkBytes)), Number: l.number, Overdue: l.overdue}
}

// startLocating returns the lookup that finds the chunk of an offset. The lookup goes on to load that chunk: in its turn if a reader has
// asked for it by then, and otherwise as read-ahead. The caller holds mu.
func (r *Reader) startLocating(p *coldPartition, log replication.ColdLog, offset int64) (*lookup, error) {
	q := query{kind: askChunk, argument: offset}
	return r.startLookup(p, log, q, func(s search, l *lookup) {
		footer, err := s.footerAt(offset)
		r.mu.Lock()
		defer r.unlock()
		if r.finish(p, &l.load, err); err != nil {
			return
		}
		r.dropLookup(p, q)
		of := layoutOf(footer)
		switch c, _ := p.find(offset); {
		case c != nil:
		case l.turn != 0:
			c = r.add(p, of, of.ChunkAt(offset), asked)
			c.number, c.turn, c.left = l.number, l.turn, l.left
			r.enqueue(c)
		default:
			r.loadAhead(p, of, of.ChunkAt(offset))
		}
		if c, _ := p.find(offset); c != nil {
			c.run = max(c.run, l.run)
		}
	})
}

// cachedLookup returns the result of a lookup that depends on nothing but its argument and the cold offsets.
func (r *Reader) cachedLookup(log replication.ColdLog, kind queryKind, argument int64, find func(search) (storage.TimestampOffset, error)) (storage.TimestampOffset, error) {
	r.mu.Lock()
	defer r.unlock()
	p := r.partitionOf(log)
	l, err := r.startLookup(p, log, query{kind, argument, log.Key.Start, log.End}, func(s search, l *lookup) {
		found, err := find(s)
		r.mu.Lock()
		defer r.unlock()
		l.found = found
		r.finish(p, &l.load, err)
	})
	if err != nil {
		return storage.TimestampOffset{}, err
	}
	return l.found, l.result(l)
}

// OffsetForTime implements replication.Cold.
func (r *Reader) OffsetForTime(log replication.ColdLog, ts int64) (storage.TimestampOffset, error) {
	return r.cachedLookup(log, askOffsetForTime, ts, func(s search) (storage.TimestampOffset, error) { return s.offsetForTime(ts) })
}

// MaxTime implements replication.Cold.
func (r *Reader) MaxTime(log replication.ColdLog) (int64, error) {
	found, err := r.cachedLookup(log, askMaxTime, 0, func(s search) (found storage.TimestampOffset, err error) {
		found.Timestamp, err = s.maxTime()
		return found, err
	})
	return found.Timestamp, err
}

// TimeNear implements replication.Cold.
func (r *Reader) TimeNear(log replication.ColdLog, offset int64) (int64, error) {
	found, err := r.cachedLookup(log, askTimeNear, offset, func(s search) (found storage.TimestampOffset, err error) {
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
	found, err := r.cachedLookup(log, askEpochEnd, int64(epoch), func(s search) (storage.TimestampOffset, error) { return s.epochEnd(epoch) })
	return replication.EpochEnd{Epoch: found.LeaderEpoch, EndOffset: found.Offset}, err
}

// each visits the footers of the objects above the log start that want accepts, the oldest first, until visit returns false. A lost
// object is an error only if want accepts it.
func (s search) each(want func(object.Entry) bool, visit func(*object.Footer) (bool, error)) error {
	for item, err := range s.chain.Walk(s.ctx, want) {
		footer, err := s.footerOf(item, err)
		if err != nil {
			return err
		}
		if more, err := visit(footer); !more || err != nil {
			return err
		}
	}
	return nil
}

// footerOf returns the footer for what a walk has yielded.
func (s search) footerOf(item object.Item, err error) (*object.Footer, error) {
	if err = cmp.Or(err, item.Lost); err != nil {
		if object.IsLost(err) || errors.Is(err, remote.ErrNoBucket) {
			s.reportLoss(s.partition, item.End)
		}
		return nil, err
	}
	footer, err := s.chain.Footers(s.ctx, item.Ref)
	return footer, s.explain(s.partition, item.Start, item.End, err)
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
// stop returns true. It returns that record. It goes by offsets, because a repair may have put some of them into other chunks.
func (s search) eachRecord(c object.Chunk, ts int64, stop func(ts int64) bool) (found storage.TimestampOffset, ok bool, err error) {
	for next := max(c.Offset, s.log.Key.Start); next < min(c.End, s.log.Key.End) && !ok && err == nil; {
		var held *chunk
		if err := replication.Await(s.ctx, func() (err error) {
			held, err = s.hold(s.log, next)
			return err
		}); err != nil {
			return found, false, err
		}
		found, ok, err = s.eachRecordIn(held.data, ts, stop)
		next = held.End
		s.releaseServed(held)
	}
	return found, ok, err
}

func (s search) eachRecordIn(batches []byte, ts int64, stop func(ts int64) bool) (found storage.TimestampOffset, ok bool, err error) {
	for batch, err := range protocol.BatchesOrError(batches) {
		if err == nil && batch.MaxTimestamp() >= ts && batch.LastOffset() >= s.log.Key.Start {
			found, ok, err = s.log.Local.FirstRecord(batch, func(offset, ts int64) bool { return offset >= s.log.Key.Start && stop(ts) })
		}
		if ok || err != nil {
			return found, ok, err
		}
	}
	return found, false, nil
}

// releaseServed releases a chunk that no consumer may come for.
func (r *Reader) releaseServed(c *chunk) {
	r.mu.Lock()
	r.markServed(c)
	r.mu.Unlock()
	r.release(c)
}

func (s search) offsetForTime(ts int64) (storage.TimestampOffset, error) {
	none := storage.TimestampOffset{Timestamp: -1, Offset: replication.Unknown, LeaderEpoch: -1}
	for item, err := range s.chain.Walk(s.ctx, func(e object.Entry) bool { return e.Start < s.log.End && e.MaxTimestamp >= ts }) {
		f, err := s.footerOf(item, err)
		if object.IsLost(item.Lost) && s.resumesBefore(item.End, ts) {
			continue
		} else if err != nil {
			return none, err
		}
		for _, c := range f.ChunksOf(item, s.log.Key.Start) {
			if c.MaxTimestamp < ts || c.Offset >= s.log.End {
				continue
			}
			if found, ok, err := s.eachRecord(c, ts, func(recordTime int64) bool { return recordTime >= ts }); ok || err != nil {
				return found, err
			}
		}
	}
	return none, nil
}

// resumesBefore says that the first batch after a lost range is older than ts. The times of such a range were lost with its footer, and
// its upper bound also covers the records that a repair has copied again.
func (s search) resumesBefore(lostEnd, ts int64) bool {
	for item, err := range s.chain.Walk(s.ctx, object.Above(lostEnd)) {
		if item.Start >= s.log.End {
			break
		}
		if f, err := s.footerOf(item, err); !object.IsLost(err) {
			return err == nil && f.Chunks[0].FirstTimestamp < ts
		}
	}
	came, known := s.log.Local.CameAt(s.log.End)
	return known && came.UnixMilli() < ts
}

// maxTime takes the timestamps from the list of objects. It looks closer only where the log start has cut something off.
func (s search) maxTime() (int64, error) {
	start, greatest := s.log.Key.Start, int64(-1)
	// An object that begins at the log start may begin within a batch, whose deleted records count in its timestamps.
	whole := func(from int64) bool { return from > start || start == 0 }
	cutOff := func(e object.Entry) bool {
		if whole(e.Start) && e.Start < s.log.End {
			greatest = max(greatest, e.MaxTimestamp)
		}
		return !whole(e.Start)
	}
	err := s.each(cutOff, func(f *object.Footer) (bool, error) {
		for _, c := range f.Chunks[f.ChunkAt(start):] {
			if whole(c.Offset) {
				greatest = max(greatest, c.MaxTimestamp)
			} else if _, _, err := s.eachRecord(c, 0, func(ts int64) bool { greatest = max(greatest, ts); return false }); err != nil {
				return false, err
			}
		}
		return true, nil
	})
	return greatest, err
}

// epochEnd returns the greatest epoch that is not above epoch, and the offset at which the next epoch begins. The result is never too
// low, because consumers and share groups would take their positions for truncated, and go back. So if that offset is lost, the epoch
// ends where the loss ends. An object that merely cannot be read now is an error.
func (s search) epochEnd(epoch int32) (storage.TimestampOffset, error) {
	end := storage.TimestampOffset{Offset: replication.Unknown, LeaderEpoch: epoch}
	for item, err := range s.chain.Walk(s.ctx, func(e object.Entry) bool { return e.LastEpoch > epoch }) {
		f, err := s.footerOf(item, err)
		if object.IsLost(err) {
			continue
		} else if err != nil {
			return end, err
		}
		i := slices.IndexFunc(f.Epochs, func(e storage.EpochStart) bool { return e.Epoch > epoch })
		if i < 0 {
			break
		}
		// As on disk, an epoch before all that are left ends where the log starts.
		next := f.Epochs[i].StartOffset
		if end.Offset = max(next, s.log.Key.Start); i > 0 && next > s.log.Key.Start {
			end.LeaderEpoch = f.Epochs[i-1].Epoch
		}
		break
	}
	return end, nil
}
