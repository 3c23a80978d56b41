package storage

import (
	"encoding/json"
	"errors"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// The checkpoints of a log directory know its logs only by name, and only while they are in service there. So a log also has its
// offsets in a file of its own directory, which goes with the log when it becomes a stray or an operator moves it. The file is
// written at a clean shutdown and for a stray. It may be missing or old, but it stays true, because a truncation lowers it first.

const savedOffsetsFile = "gregor.offsets"

// savedOffsets is the contents of savedOffsetsFile.
type savedOffsets struct {
	LogStart      boundary `json:"logStart"`
	HighWatermark boundary `json:"highWatermark"`
	Flushed       boundary `json:"flushed"`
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
	if !slices.ContainsFunc(files, func(f vfs.Info) bool { return f.Name == savedOffsetsFile }) {
		return nil
	}
	data, err := readFile(l.fs, path.Join(l.path, savedOffsetsFile), smallFileLimit)
	if err != nil && !errors.As(err, new(*CorruptError)) {
		return err
	}
	l.saved = parseSavedOffsets(data)
	return nil
}

func (l *Log) offsetsToSave() savedOffsets {
	at := func(off int64) boundary { return boundary{off, l.EpochAt(off - 1)} }
	o := savedOffsets{HighWatermark: at(l.hw.Load()), Flushed: at(l.recoveryPoint.Load())}
	if start := l.start.Load(); l.hasFilesBelow(start) && l.startMayLast() {
		o.LogStart = at(start)
	}
	return o
}

// saveOffsets is called for a log that is closed and flushed. It adds no fsync to the shutdown, and needs no free space, because the
// checkpoints have the same offsets. Under hk.
func (l *Log) saveOffsets() error {
	o := l.offsetsToSave()
	if o == l.saved || l.LogEndOffset() == 0 {
		return nil
	}
	f, err := l.fs.Create(path.Join(l.path, savedOffsetsFile))
	if err == nil {
		err = errors.Join(writeFull(f, o.format(), 0), f.Close())
	}
	if err != nil {
		_ = l.dir.failOpen(err) // only a fault of the disk counts
	}
	return l.dir.err()
}

// lowerSavedOffsets comes before a truncation at off. A log start below off stays, because no checkpoint may have it yet. Under hk.
func (l *Log) lowerSavedOffsets(off int64) (err error) {
	if max(l.saved.HighWatermark.Offset, l.saved.Flushed.Offset) <= off {
		return nil
	}
	name, kept := path.Join(l.path, savedOffsetsFile), savedOffsets{}
	if start := l.saved.LogStart; 0 < start.Offset && start.Offset <= off {
		kept = onlyLogStart(start)
		err = writeFileAtomic(l.fs, name, kept.format())
	} else {
		err = removeDurably(l.fs, name)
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

// saveStrayStart makes the log start durable in a directory that is about to be a stray, because the checkpoint will forget it.
func saveStrayStart(fsys vfs.FS, dir string, o savedOffsets) error {
	if o.LogStart.Offset == 0 {
		return nil
	}
	return writeFileAtomic(fsys, path.Join(dir, savedOffsetsFile), o.format())
}

// saveUnloadedStrayStart is saveStrayStart for a log that the start sets aside without loading it.
func (d *logDir) saveUnloadedStrayStart(tp TopicPartition) error {
	dir, start := path.Join(d.path, tp.String()), d.written[logStartFile][tp]
	epochs := epochCache{entries: storedEpochs(d.fs, dir)}
	return saveStrayStart(d.fs, dir, onlyLogStart(boundary{start, epochs.at(start - 1)}))
}

// warnOfLostStart lets a log be set aside without its log start, because a full disk must not keep the log's name in use.
func (m *Manager) warnOfLostStart(d *logDir, tp TopicPartition, err error) {
	if err != nil {
		m.opts.Log.Warn().Err(d.failOpen(err)).Stringer("log", tp).
			Msg("cannot save the log start of a stray log: if you put the stray back, repeat the partition's last purge")
	}
}
