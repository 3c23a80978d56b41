package storage

import (
	"cmp"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logfile"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// startAt makes the log empty, with a new segment at off.
func (l *Log) startAt(off int64) error {
	s := newSegment(l, off)
	s.startEmpty(l.now())
	if err := s.createFile(l.cfg.Load()); err != nil {
		return err
	}
	l.dirUnsynced = true
	l.publishSegments([]*segment{s})
	l.start.Store(off)
	l.hw.Store(off)
	l.recoveryPoint.Store(off)
	l.firstUnstable.Store(-1)
	l.setTail(s, 0, off)
	l.producers.Reset()
	l.publishProducers()
	l.epochs.clear()
	l.lastFlush = l.now()
	return nil
}

// createFile makes an empty log file.
func (s *segment) createFile(cfg *LogConfig) error {
	f, padded, err := createLogFile(s.fs, s.name(format.LogSuffix), cfg)
	if err != nil {
		return err
	}
	s.padded = padded
	s.mu.Lock()
	s.h = logfile.NewHandle(f)
	s.mu.Unlock()
	return nil
}

// createLogFile makes an empty log file, with room for a whole segment if the topic wants it (preallocate): the file then
// is as long as a segment may become, and cut to what was appended when it is sealed or the log closed.
func createLogFile(fsys vfs.FS, name string, cfg *LogConfig) (f vfs.File, padded bool, err error) {
	f, err = fsys.Create(name)
	if err != nil || !cfg.Preallocate {
		return f, false, err
	}
	err = f.Preallocate(cfg.SegmentBytes)
	if vfs.NoSpace(err) && f.Truncate(0) == nil {
		return f, false, nil // a whole segment does not fit, but records may, and retention needs a new segment to delete the last one
	}
	if err != nil {
		f.Close()
		return nil, false, err
	}
	return f, true, nil
}

// trim cuts what was preallocated and not used off a segment's file. Nobody reads there. Under housekeepingMu.
func (s *segment) trim() error {
	if !s.padded {
		return nil
	}
	h, err := s.borrow()
	if err != nil {
		return err
	}
	defer h.Release()
	if err := h.File.Truncate(s.size.Load()); err != nil {
		return err
	}
	s.padded = false
	return nil
}

// listSegments makes segments of the log files, and removes index files that belong to none. Of the producer snapshots inside
// segments, the latest one and those of the last segment stay.
func (l *Log) listSegments(files []vfs.Info) ([]*segment, error) {
	var segs []*segment
	bases, there := map[int64]bool{}, map[string]bool{}
	lastSnapshot := lastSnapshotIn(files)
	for _, f := range files {
		there[f.Name] = true
		if base, suffix, ok := format.ParseFileName(f.Name); ok && suffix == format.LogSuffix && !f.Dir {
			s := newSegment(l, base)
			s.size.Store(f.Size)
			s.created = f.ModTime
			segs = append(segs, s)
			bases[base] = true
		}
	}
	slices.SortFunc(segs, func(a, b *segment) int { return cmp.Compare(a.base, b.base) })
	for _, f := range files {
		base, suffix, ok := format.ParseFileName(f.Name)
		if !ok || bases[base] || !slices.Contains([]string{format.OffsetsSuffix, format.TimesSuffix, format.TxnSuffix, format.SnapshotSuffix}, suffix) {
			continue
		}
		if suffix == format.SnapshotSuffix && (base == lastSnapshot || len(segs) > 0 && base > segs[len(segs)-1].base) {
			l.innerSnapshots = append(l.innerSnapshots, base)
			continue
		}
		if err := l.fs.Remove(path.Join(l.path, f.Name)); err != nil {
			return nil, err
		}
	}
	for _, s := range segs {
		s.txns.SetLost(s.size.Load() > 0 && !there[format.FileName(s.base, format.OffsetsSuffix)] && !there[format.FileName(s.base, format.TxnSuffix)])
	}
	return segs, nil
}

const noSnapshot = -1

// lastSnapshotIn returns the offset of the latest producer snapshot among a log's files, or noSnapshot.
func lastSnapshotIn(files []vfs.Info) int64 {
	for _, f := range slices.Backward(files) { // sorted by name, and so by offset
		if off, suffix, ok := format.ParseFileName(f.Name); ok && suffix == format.SnapshotSuffix {
			return off
		}
	}
	return noSnapshot
}

// isIndexedBeyond says whether the last segment's indexes know records at or behind the log's end, as in a log that has lost its end, or in a
// backup of hard links. It reads the time index only of a log that was moved. An index that cannot be read is rebuilt at its first use.
func (s *segment) isIndexedBeyond(end int64, files []vfs.Info, moved bool) bool {
	if name := format.FileName(s.base, format.TxnSuffix); slices.ContainsFunc(files, func(f vfs.Info) bool { return f.Name == name }) {
		if aborted, _ := s.txns.All(); len(aborted) > 0 && aborted[len(aborted)-1].LastOffset >= end {
			return true
		}
	}
	if !moved {
		return false
	}
	last, _ := s.times.Last()
	return s.base+last.Rel >= end
}
