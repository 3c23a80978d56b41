package storage

import (
	"errors"
	"io/fs"
	"path"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// StartOver leaves the log empty at offset 0, and logs the reason. With keepStray the whole log becomes a stray. Unlike the stray of a
// truncation, that stray has all that an operator needs to put the log back (docs/emergencies/stray-logs.md).
func (l *Log) StartOver(reason string, keepStray bool) (err error) {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	if err := l.inService(); err != nil {
		return err
	}
	if err := l.finishRolls(); err != nil {
		return err
	}
	end, stray := l.LogEndOffset(), ""
	if keepStray {
		stray, err = l.becomeStray()
	} else {
		err = l.emptyAt(0)
	}
	if err == nil {
		l.log.Warn().Stringer("log", l.tp).Int64("log_end", end).Str("stray", stray).Msg("the replica copies the partition again, because " + reason)
	}
	return err
}

// becomeStray gives the stray its partition.metadata last. After a crash before that, the stray has the newest segments and does not
// count as a whole log, and the log has the others. Under housekeepingMu.
func (l *Log) becomeStray() (stray string, _ error) {
	stray, err := l.setTailAside(removedTail{whole: *l.segs.Load(), from: l.start.Load(), isLog: true}, func() error { return l.emptyAt(0) })
	if err != nil {
		return "", err
	}
	name := path.Join(stray, format.PartitionMetaFile)
	if err := vfs.RenameDurably(l.fs, name+format.TmpSuffix, name); err != nil {
		return "", l.dir.fail(err)
	}
	l.strayMade(stray)
	return stray, nil
}

// copyStateTo copies the small files of a flushed log to a stray. Recovery needs the producer snapshots to tell the cleaner's gaps
// from lost records. Under housekeepingMu.
func (l *Log) copyStateTo(stray string) error {
	files, err := l.files.List(l.path)
	if err != nil {
		return err
	}
	for _, f := range files {
		if _, suffix, _ := format.ParseFileName(f.Name); suffix != format.SnapshotSuffix && f.Name != format.EpochFile && f.Name != format.CompactionFile {
			continue
		}
		data, err := format.ReadFile(l.files, path.Join(l.path, f.Name), 1<<31)
		if err == nil {
			err = vfs.WriteFileAtomic(l.files, path.Join(stray, f.Name), data)
		}
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := l.offsetsToSave().writeToStray(l.files, stray); err != nil {
		return err
	}
	return vfs.WriteFileAtomic(l.files, path.Join(stray, format.PartitionMetaFile+format.TmpSuffix), format.EncodePartitionMeta(l.ID()))
}
