package storage

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// The checkpoints of a log directory know its logs only by name, and only while they are in service there. So a log also has its
// offsets in a file of its own directory, which goes with the log when it becomes a stray or an operator moves it. The file is
// written at a clean shutdown and for a stray. It may be missing or old, but it stays true, because a truncation lowers it first.

// savedOffsets is the contents of format.SavedOffsetsFile.
type savedOffsets struct {
	LogStart      boundary `json:"logStart"`
	HighWatermark boundary `json:"highWatermark"`
}

// boundary is an offset, with the leader epoch of the record before it. It applies only to a log that has that record in that epoch,
// so it says nothing about records that an operator or an older release has put in their place.
type boundary struct {
	Offset int64 `json:"offset"`
	Epoch  int32 `json:"previousEpoch"`
}

// offsetIn returns the offset if it applies to a log with these epochs and this end, and otherwise 0.
func (b boundary) offsetIn(epochs *epochCache, end int64) int64 {
	if b.Offset <= 0 || b.Offset > end || epochs.at(b.Offset-1) != b.Epoch {
		return 0
	}
	return b.Offset
}

func (o savedOffsets) format() []byte {
	data, _ := json.Marshal(o) // numbers cannot fail
	return append(data, '\n')
}

// parseSavedOffsets returns zero for a damaged file, which a power cut soon after a shutdown can leave.
func parseSavedOffsets(data []byte) (o savedOffsets) {
	if json.Unmarshal(data, &o) != nil {
		return savedOffsets{}
	}
	return o
}

// readSavedOffsets is called when the log is loaded.
func (l *Log) readSavedOffsets(files []vfs.Info) error {
	if !slices.ContainsFunc(files, func(f vfs.Info) bool { return f.Name == format.SavedOffsetsFile }) {
		return nil
	}
	data, err := format.ReadFile(l.fs, path.Join(l.path, format.SavedOffsetsFile), format.SmallFileLimit)
	if err != nil && !errors.As(err, new(*CorruptError)) {
		return err
	}
	l.saved = parseSavedOffsets(data)
	return nil
}

func (l *Log) offsetsToSave() savedOffsets {
	at := func(off int64) boundary { return boundary{off, l.EpochAt(off - 1)} }
	o := savedOffsets{HighWatermark: at(l.hw.Load())}
	if start := l.start.Load(); l.hasFilesBelow(start) && l.startMayLast() {
		o.LogStart = at(start)
	}
	return o
}

// saveOffsets is called for a log that is closed and flushed. It adds no fsync to the shutdown, because the checkpoints have the same
// offsets. Under housekeepingMu.
func (l *Log) saveOffsets() error {
	if o := l.offsetsToSave(); o != l.saved {
		l.dir.warnOfUnsavedOffsets(l.log, l.tp, o.write(l.fs, l.path))
	}
	return l.dir.err()
}

// write puts the file into a log's directory, unless no record is committed. It does not sync.
func (o savedOffsets) write(fsys vfs.FS, dir string) error {
	if o.HighWatermark.Offset == 0 {
		return nil
	}
	name := path.Join(dir, format.SavedOffsetsFile)
	if err := fsys.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) { // a backup of hard links keeps the old file
		return err
	}
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	return errors.Join(vfs.WriteFull(f, o.format(), 0), f.Close())
}

// lowerSavedOffsets comes before a truncation at off. A log start below off stays, because no checkpoint may have it yet.
// Under housekeepingMu.
func (l *Log) lowerSavedOffsets(off int64) (err error) {
	if l.saved.HighWatermark.Offset <= off {
		return nil
	}
	name, kept := path.Join(l.path, format.SavedOffsetsFile), savedOffsets{}
	if start := l.saved.LogStart; 0 < start.Offset && start.Offset <= off {
		kept = onlyLogStart(start)
		err = vfs.WriteFileAtomic(l.fs, name, kept.format())
	} else {
		err = vfs.RemoveDurably(l.fs, name)
	}
	if err != nil {
		return l.dir.failOpen(err)
	}
	l.saved = kept
	return nil
}

// onlyLogStart relies on DeleteRecords, which deletes only committed records.
func onlyLogStart(start boundary) savedOffsets {
	return savedOffsets{LogStart: start, HighWatermark: start}
}

// writeToStray is write for a directory that is about to be a stray. It makes a log start durable, because the checkpoint forgets it.
func (o savedOffsets) writeToStray(fsys vfs.FS, dir string) error {
	if o.LogStart.Offset == 0 {
		return o.write(fsys, dir)
	}
	return vfs.WriteFileAtomic(fsys, path.Join(dir, format.SavedOffsetsFile), o.format())
}

// saveUnloadedStrayStart saves the log start of a log that the start sets aside without loading it.
func (d *logDir) saveUnloadedStrayStart(tp TopicPartition) error {
	dir, start := path.Join(d.path, tp.String()), d.written[format.LogStartFile][tp]
	epochs := epochCache{entries: storedEpochs(d.fs, dir)}
	return onlyLogStart(boundary{start, epochs.at(start - 1)}).writeToStray(d.fs, dir)
}

// warnOfUnsavedOffsets handles the error of a write, if there is one. A fault of the disk takes the directory offline. A lack of space, or a
// linked disk that is no longer mounted, must neither fail a shutdown nor keep the name of a stray in use.
func (d *logDir) warnOfUnsavedOffsets(log zerolog.Logger, tp TopicPartition, err error) {
	if err == nil {
		return
	}
	if !errors.Is(err, fs.ErrNotExist) {
		err = d.failOpen(err)
	}
	log.Warn().Err(err).Stringer("log", tp).
		Msg("cannot write " + format.SavedOffsetsFile + ": if you move this log by hand, or put it back as a stray, repeat the partition's last purge")
}
