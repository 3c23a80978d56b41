package storage

import (
	"cmp"
	"errors"
	"math"
	"time"

	bulk "github.com/gregor-broker/gregor/internal/background"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Compaction of a log: the records of the dirty part, from where the last clean ended up to the first segment that may not
// be cleaned, go into an cleaner.OffsetMap. Then all segments below are written anew, without the records that have a later one in
// the map, several small ones into one, the oldest first. No offset changes; readers that come to a gap go on behind it.
//
//	  clean                     dirty                  not to be cleaned
//	| 0   | 368 | 1024        | 2048 | 3072          | 4096          | 5120 (active)
//	  ^-----------------------^---------------------^
//	  is written anew           goes into the map     first uncleanable offset
//
// Not to be cleaned are the active segment, what is at or above the last stable offset (so every transaction below is
// decided), and what is younger than min.compaction.lag.ms.

// compaction is one clean of one log.
type compaction struct {
	l      *Log
	job    cleanJob
	now    time.Time
	cfg    *LogConfig
	env    cleaner.Env
	result cleaner.Result
	// computing has a turn only during a scan, because large batches of producers wait for the same turns.
	computing bulk.Job
	// untilStep is the number of bytes before the next step of computing.
	untilStep int
}

// errSuperseded says that the log has changed under a clean (truncated, deleted, closed), or is not ready for it: no harm
// done, another time.
var errSuperseded = errors.New("storage: the log changed while it was cleaned")

// run cleans the log. On an error some segments may be clean already; nothing is lost.
func (c *compaction) run() error {
	if err := c.makeDurable(); err != nil {
		return err
	}
	segs := *c.l.segs.Load()
	n := floorSegment(segs, c.job.upTo-1) + 1
	if n <= 0 || n >= len(segs) || segs[n].base != c.job.upTo {
		return errSuperseded
	}
	aborted, err := c.l.abortedBetween(segs, segs[0].base, c.job.upTo)
	if err != nil {
		return err
	}
	keys, err := c.mapKeys(segs[:n], cleaner.NewTxnFilter(aborted))
	if err != nil {
		return err
	}
	if keys.Last < c.job.from && !c.job.removes {
		return cleaner.ErrMapTooSmall
	}
	c.result.MapUtilization = keys.Utilization()
	if err := c.beginRules(); err != nil {
		return err
	}
	n = floorSegment(segs[:n], keys.Last) + 1
	f := &cleaner.Filter{
		Keys: keys, Txns: cleaner.NewTxnFilter(aborted), Producers: c.l.lastOfProducers(), UpTo: c.job.upTo,
		Limits: c.l.removalLimits(c.cfg, c.job.state != nil, c.now.UnixMilli()), Cfg: c.cfg, Inflater: c.l.inflater,
		Epoch: cleaner.EpochBeforeFirstBatch(c.l.LatestEpoch()),
	}
	groups, err := groupSegments(segs[:n], segs[n].base, c.cfg)
	if err != nil {
		return err
	}
	for _, group := range groups {
		if err := c.cleanGroup(f, group); err != nil {
			return err
		}
	}
	c.result.End = keys.Last + 1
	c.result.RecordsRead, c.result.Kept, c.result.Unreadable = f.Read, f.Kept, f.Unreadable
	return c.endRules(f.Waiting.Runs)
}

// makeDurable flushes what is going to be cleaned and makes sure that the durable recovery point is not below its end: above
// the recovery point, recovery takes a gap for a loss.
func (c *compaction) makeDurable() error {
	l := c.l
	l.housekeepingMu.Lock()
	sealed, err := l.writeBackRolled()
	if err = cmp.Or(c.current(), err); err == nil && l.decidedBelow() < c.job.upTo {
		err = errSuperseded
	}
	if err == nil {
		// Also if the recovery point is there already: a segment that was flushed and then rolled at just that offset still
		// has its indexes to be written, and that must not happen after it was replaced.
		err = l.flushBelow(sealed, false)
	}
	l.housekeepingMu.Unlock()
	if err != nil {
		return err
	}
	if l.recoveryPoint.Load() < c.job.upTo {
		return errSuperseded
	}
	if l.dir.hasCheckpointed(format.RecoveryPointFile, l.tp, c.job.upTo) {
		return nil // one write serves all logs of the directory
	}
	return l.checkpointRecovery()
}

// alive is errSuperseded for a log that was closed or deleted.
func (l *Log) alive() error {
	if err := l.dir.err(); err != nil {
		return err
	}
	if l.inService() != nil || l.removed.Load() {
		return errSuperseded
	}
	return nil
}

// current is errSuperseded if the clean rests on what is no longer so. What a truncation removed is in the map of keys, and what
// came in its place is not: older records would go for newer ones that the log does not have. Under housekeepingMu.
func (c *compaction) current() error { return c.l.unchangedSince(c.job.truncations) }

// unchangedSince is errSuperseded unless the log is still compacted, and Log.truncations has the given value. Under housekeepingMu.
func (l *Log) unchangedSince(truncations int64) error {
	if err := l.alive(); err != nil {
		return err
	}
	if l.truncationCount() != truncations || !l.cfg.Load().Compact {
		return errSuperseded
	}
	return nil
}

// step is called before every read of n bytes, and before every write.
func (c *compaction) step(n int) error {
	c.computing.Pause()
	c.untilStep = 0
	if err := c.env.Ctx.Err(); err != nil {
		return err
	}
	if c.l.removed.Load() {
		return errSuperseded
	}
	return c.env.Throttle(c.env.Ctx, n)
}

// lastOfProducers tells for every known producer what the log must not forget.
func (l *Log) lastOfProducers() map[int64]cleaner.LastOfProducer {
	l.mu.Lock()
	defer l.mu.Unlock()
	out := make(map[int64]cleaner.LastOfProducer, l.producers.Count())
	for p := range l.producers.All {
		out[p.ProducerID] = cleaner.LastOfProducer{DataOffset: p.LastOffset, Epoch: p.ProducerEpoch, Timestamp: p.LastTimestamp}
	}
	return out
}

// mapKeys makes the map of the dirty part, or as much as it takes.
func (c *compaction) mapKeys(segs []*segment, txns *cleaner.TxnFilter) (*cleaner.OffsetMap, error) {
	keys := cleaner.NewOffsetMap(c.env.DedupeSize, c.env.LoadFactor, c.job.upTo-c.job.from)
	keys.Last = c.job.from - 1
	first := max(floorSegment(segs, c.job.from), 0)
	for i, s := range segs[first:] {
		end := c.job.upTo
		if first+i+1 < len(segs) {
			end = segs[first+i+1].base
		}
		full, err := c.mapSegment(keys, s, txns)
		if err != nil || full {
			return keys, err
		}
		keys.Last = end - 1 // also if the last records are gone
	}
	return keys, nil
}

func (c *compaction) mapSegment(keys *cleaner.OffsetMap, s *segment, txns *cleaner.TxnFilter) (full bool, err error) {
	h, pos, err := c.openAt(s, c.job.from)
	if err != nil {
		return false, err
	}
	defer h.Release()
	err = c.scan(h.File, pos, s.size.Load(), func(b protocol.Batch, pos int64) error {
		return corruptAt(keys.AddBatch(b, c.job.from, txns, c.l.inflater), h.File, pos)
	})
	if errors.Is(err, cleaner.ErrMapFull) {
		return true, nil
	}
	return false, err
}

// openAt opens a segment for reading from the batch with offset on, or from its first.
func (c *compaction) openAt(s *segment, offset int64) (h *logfile.Handle, pos int64, err error) {
	h, err = s.acquire()
	if errors.Is(err, logfile.ErrGone) {
		err = errSuperseded
	}
	if err != nil {
		return nil, 0, err
	}
	if pos, err = s.seek(h.File, offset-1, s.size.Load()); err != nil {
		h.Release()
	}
	if errors.Is(err, logfile.ErrGone) {
		err = errSuperseded
	}
	return h, pos, err
}

// scan passes the batches between two positions of a file to visit, as bulk work.
func (c *compaction) scan(file vfs.File, from, to int64, visit func(b protocol.Batch, pos int64) error) error {
	const stepBytes = 32 << 10
	defer c.computing.End()
	_, err := logfile.ScanChunks(file, from, to, c.env.IOBuffer, c.stepReading, func(b protocol.Batch, pos int64) error {
		if c.untilStep <= 0 {
			c.computing.Step()
			c.untilStep = stepBytes
		}
		c.untilStep -= len(b)
		return visit(b, pos)
	})
	return err
}

func (c *compaction) stepReading(n int) error {
	c.result.BytesRead += int64(n)
	return c.step(n)
}

// corruptAt puts the place into a CorruptError that has none.
func corruptAt(err error, file vfs.File, pos int64) error {
	var corrupt *CorruptError
	if errors.As(err, &corrupt) && corrupt.File == "" {
		return &CorruptError{File: file.Name(), Pos: pos, Reason: corrupt.Reason}
	}
	return err
}

// groupSegments says which segments become one: neighbours whose size together is at most segment.bytes, whose indexes
// are at most segment.index.bytes, and whose offsets fit an index. end is where the last one ends.
func groupSegments(segs []*segment, end int64, cfg *LogConfig) ([][]*segment, error) {
	var groups [][]*segment
	var size, offsets, times int64
	for i, s := range segs {
		if err := s.load(); err != nil {
			return nil, err
		}
		s.touch()
		next := end
		if i+1 < len(segs) {
			next = segs[i+1].base
		}
		ssize, soff, stimes := s.size.Load(), int64(s.offsets.Size()), int64(s.times.Size())
		if g := len(groups) - 1; g >= 0 && size+ssize <= cfg.SegmentBytes &&
			offsets+soff <= int64(cfg.SegmentIndexBytes) && times+stimes <= int64(cfg.SegmentIndexBytes) &&
			(ssize == 0 || next-1-groups[g][0].base <= math.MaxInt32) {
			groups[g] = append(groups[g], s)
			size, offsets, times = size+ssize, offsets+soff, times+stimes
			continue
		}
		groups = append(groups, []*segment{s})
		size, offsets, times = ssize, soff, stimes
	}
	return groups, nil
}

// cleanGroup writes what stays of some segments into new segments and puts those in their place.
func (c *compaction) cleanGroup(f *cleaner.Filter, group []*segment) error {
	for _, s := range group {
		h, err := s.acquire() // so that a truncation leaves the files alone
		if errors.Is(err, logfile.ErrGone) {
			return errSuperseded
		}
		if err != nil {
			return err
		}
		defer h.Release()
		c.env.Progress()
	}
	w := &replacement{c: c, old: group, end: group[0].base}
	err := w.startSegment()
	if err == nil {
		err = c.fill(w, f, group)
	}
	if err == nil {
		err = w.finish(f.Txns.TakeEntries())
	}
	if err == nil {
		err = c.replaceSegments(group, w.segs)
	}
	if err != nil {
		w.discard()
		return err
	}
	c.result.SegmentsIn += len(group)
	c.result.SegmentsUp += len(w.segs)
	for _, s := range w.segs {
		c.result.BytesKept += s.size.Load()
	}
	return nil
}

func (c *compaction) fill(w *replacement, f *cleaner.Filter, group []*segment) error {
	for _, s := range group {
		h, _, err := c.openAt(s, s.base)
		if err != nil {
			return err
		}
		err = c.scan(h.File, 0, s.size.Load(), func(b protocol.Batch, pos int64) error {
			return corruptAt(w.add(f, b), h.File, pos)
		})
		h.Release()
		if err != nil {
			return err
		}
	}
	return w.writeOut()
}
