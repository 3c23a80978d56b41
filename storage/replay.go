package storage

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/producers"
)

// readEpochs reads the leader-epoch file. It says false if that is missing or corrupt.
func (l *Log) readEpochs() bool {
	name := path.Join(l.path, format.EpochFile)
	data, err := format.ReadFile(l.fs, name, format.SmallFileLimit)
	if err == nil {
		l.epochs.entries, err = format.ParseEpochs(name, data)
		l.epochs.inFile, l.epochs.same = len(l.epochs.entries), len(l.epochs.entries)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.log.Warn().Err(err).Str("log", l.tp.String()).Msg("cannot read the leader epochs, rebuilding them")
		l.epochs.lost()
	}
	return err == nil
}

// rebuildEpochs gathers the leader epochs from the batch headers of all segments, as far as these can be read: a bad
// batch is for recovery to judge.
func (l *Log) rebuildEpochs(segs []*segment) {
	for _, s := range segs {
		if s.size.Load() == 0 {
			continue
		}
		l.epochs.lost() // so that even an empty file is written, and this is not done again
		h, err := s.acquire()
		if err != nil {
			return
		}
		err = logfile.EachHeader(h.File, 0, s.size.Load(), func(b protocol.Batch, _ int64) error {
			if epoch := b.LeaderEpoch(); epoch > l.epochs.latest() {
				l.epochs.assign(epoch, b.BaseOffset())
			}
			return nil
		})
		s.unload()
		h.Release()
		if err != nil {
			return
		}
	}
}

// rebuildProducers brings the producers to what they are at end: from the latest snapshot that is not above it, and the
// batches from there on.
func (l *Log) rebuildProducers(end int64) error {
	if err := l.replay(l.producers, end, nil); err != nil {
		return err
	}
	l.producers.PassWatermark(l.hw.Load())
	l.publishTxns()
	return nil
}

// replay makes ps what the producers were at end. onAbort, if given, is told of every abort marker on the way.
func (l *Log) replay(ps *producers.State, end int64, onAbort func(*segment, index.AbortedTxn)) error {
	from, err := l.restoreSnapshot(ps, end)
	if err != nil {
		return err
	}
	ps.SnapshotOffset, ps.SeenFrom = from, end
	if err := l.closeCompactedTxns(ps, from); err != nil {
		return err
	}
	return l.replayRange(ps, from, end, onAbort)
}

// closeCompactedTxns corrects a snapshot that was taken at an offset. The cleaner may since have removed the records of a transaction
// that was open there, or cleared their transactional flag, and then removed its marker, so that nothing in the log would end the transaction.
func (l *Log) closeCompactedTxns(ps *producers.State, at int64) error {
	// A start knows only the cleaner's checkpoint and the compaction state, and not yet the topic's policy.
	first := ps.FirstOpen()
	if first < 0 || !l.cfg.Load().Compact && l.cleaned.Load() <= first && !l.hasBasisAbove(first) {
		return nil
	}
	left := producers.New()
	if err := l.replayRange(left, first, at, nil); err != nil {
		return err
	}
	ps.CloseCompacted(left, (*l.segs.Load())[0].base)
	return nil
}

func (l *Log) replayRange(ps *producers.State, from, end int64, onAbort func(*segment, index.AbortedTxn)) error {
	segs := *l.segs.Load()
	for i := max(floorSegment(segs, from), 0); i < len(segs) && segs[i].base < end && from < end; i++ {
		if err := l.replaySegment(ps, segs[i], from, end, onAbort); err != nil {
			return err
		}
	}
	return nil
}

// rebuildTxns makes the transaction index of a segment anew.
func (l *Log) rebuildTxns(segs []*segment, i int) error {
	s, end := segs[i], l.LogEndOffset()
	if i+1 < len(segs) {
		end = segs[i+1].base
	}
	var entries []index.AbortedTxn
	ps := producers.New()
	// From a snapshot at or below the base; one above it would not see the segment's markers.
	if err := l.replay(ps, s.base, nil); err != nil {
		return err
	}
	err := l.replaySegment(ps, s, s.base, end, func(_ *segment, t index.AbortedTxn) { entries = append(entries, t) })
	if err != nil {
		return err
	}
	s.txns.ReplaceUnloaded(entries)
	s.markRebuilt()
	return nil
}

// hasSnapshot says whether there is a good snapshot at off.
func (l *Log) hasSnapshot(off int64) bool {
	name := path.Join(l.path, format.FileName(off, format.SnapshotSuffix))
	data, err := format.ReadFile(l.fs, name, 1<<31)
	return err == nil && producers.New().Restore(name, data) == nil
}

// restoreSnapshot loads the latest good snapshot at or below end. Bad ones are removed.
func (l *Log) restoreSnapshot(ps *producers.State, end int64) (int64, error) {
	infos, err := l.fs.List(l.path)
	if err != nil {
		return 0, err
	}
	for _, in := range slices.Backward(infos) {
		off, suffix, ok := format.ParseFileName(in.Name)
		if !ok || suffix != format.SnapshotSuffix || off > end {
			continue
		}
		name := path.Join(l.path, in.Name)
		data, err := format.ReadFile(l.fs, name, 1<<31)
		if err == nil {
			err = ps.Restore(name, data)
		}
		if err == nil {
			return off, nil
		}
		var corrupt *CorruptError
		if !errors.As(err, &corrupt) {
			return 0, err
		}
		l.log.Warn().Err(err).Str("log", l.tp.String()).Msg("removing a bad producer snapshot")
		if err := l.fs.Remove(name); err != nil {
			return 0, err
		}
	}
	ps.Reset()
	return 0, nil
}

// replaySegment takes the batches of a segment in [from, end) into ps.
func (l *Log) replaySegment(ps *producers.State, s *segment, from, end int64, onAbort func(*segment, index.AbortedTxn)) error {
	h, err := s.acquire()
	if err != nil {
		return err
	}
	defer s.touch()
	defer h.Release()
	size := s.size.Load()
	pos, err := s.seek(h.File, from, size)
	if err != nil {
		return err
	}
	r := logfile.NewHeaderReader(h.File, size)
	defer r.Free()
	// Nothing is read after the batch that reaches end, because a recovery has yet to cut a torn tail there.
	for reached := from; reached < end && pos < size; {
		b, length, err := r.Header(pos)
		if err != nil {
			return err
		}
		l.dir.watch.Progress.Add(1)
		if reached, pos = b.LastOffset()+1, pos+length; b.ProducerID() < 0 || reached <= from || b.BaseOffset() >= end {
			continue
		}
		if b.IsControl() {
			if b, err = logfile.ReadBatch(h.File, pos-length, b); err != nil {
				return err
			}
		}
		done, ended := ps.Apply(b)
		ps.PassWatermark(l.hw.Load())
		if ended && done.Aborted && onAbort != nil {
			onAbort(s, abortedEntry(ps, done))
		}
	}
	return nil
}
