package storage

import (
	"errors"
	"path"
	"slices"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// The checkpoints and notes of a log directory describe only the logs in service. So a log that becomes a stray takes its log start
// along, in a file of its own directory with one startNote. The file stays when the stray is put back, because it remains true until
// the log is emptied (discardAll).
const strayStartFile = "gregor.log-start"

// saveStrayStart writes the log start into a directory that is about to be a stray of the log.
func (l *Log) saveStrayStart(dir string) error {
	start := l.start.Load()
	if !l.hasFilesBelow(start) || !l.startMayLast() {
		return nil
	}
	return writeStrayStart(l.files, dir, startNote{epoch: l.EpochAt(start - 1), start: start})
}

// saveUnloadedStrayStart is saveStrayStart for a log that the start sets aside without loading it.
func (d *logDir) saveUnloadedStrayStart(tp TopicPartition) error {
	dir, start := path.Join(d.path, tp.String()), d.written[logStartFile][tp]
	if start == 0 {
		return nil
	}
	epochs := epochCache{entries: storedEpochs(d.fs, dir)}
	return writeStrayStart(d.fs, dir, startNote{epoch: epochs.at(start - 1), start: start})
}

func writeStrayStart(fsys vfs.FS, dir string, n startNote) error {
	return writeFileAtomic(fsys, path.Join(dir, strayStartFile), n.encode())
}

// warnOfLostStart lets a log be set aside without its log start, because a full disk must not keep the log's name in use.
func (m *Manager) warnOfLostStart(d *logDir, tp TopicPartition, err error) {
	if err != nil {
		m.opts.Log.Warn().Err(d.failOpen(err)).Stringer("log", tp).
			Msg("cannot save the log start of a stray log: if you put the stray back, repeat the partition's last purge")
	}
}

// readStrayStart returns the log start that the log had when it was a stray. The note is zero if there is none, or if it is damaged.
func (l *Log) readStrayStart(files []vfs.Info) (startNote, error) {
	if !slices.ContainsFunc(files, func(f vfs.Info) bool { return f.Name == strayStartFile }) {
		return startNote{}, nil
	}
	data, err := readFile(l.fs, path.Join(l.path, strayStartFile), startSlotSize)
	if notes := parseStartNotes(data); len(notes) == 1 {
		return notes[0], nil
	}
	if errors.As(err, new(*CorruptError)) {
		err = nil
	}
	return startNote{}, err
}

// removeStrayStart is called when the log has no segments. The caller syncs the directory.
func (l *Log) removeStrayStart() error {
	if err := l.fs.Remove(path.Join(l.path, strayStartFile)); !errors.Is(err, errNotExist) {
		return err
	}
	return nil
}
