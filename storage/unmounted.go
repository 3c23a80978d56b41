package storage

import (
	"path"
	"slices"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log is unmounted if its directory is a symbolic link that leads to no log: to nothing, or to an empty mount point. A run changes
// nothing that the log directory knows about such a log, so the log later loads as if that run had not happened:
//   - No other log gets its name.
//   - Every checkpoint keeps its entry (offsetsOf), and the note of its log start stays (startNotes.resume).
//   - If the log still needs recovery, a shutdown writes no clean-shutdown marker (markClean).

// findUnmounted takes the unmounted logs out of the entries of the directories.
func (m *Manager) findUnmounted(entries map[*logDir][]vfs.Info) {
	for _, d := range m.dirs {
		d.unmounted = map[TopicPartition]bool{}
		entries[d] = slices.DeleteFunc(entries[d], func(e vfs.Info) bool {
			tp, ok := parseLogDir(e.Name)
			if !ok || !e.Link {
				return false
			}
			// An operator may also link an empty directory in advance, or leave a link behind after moving a log.
			_, hadLog := d.written[recoveryPointFile][tp]
			if e.Dir && !hadLog || m.anyDirHasLog(tp) {
				return false
			}
			m.opts.Log.Error().Stringer("log", tp).Str("link", path.Join(d.path, e.Name)).
				Msg("the directory of a log is a link that leads nowhere: mount its disk, or remove the link if it is lost, and start again")
			m.changing[tp] = true
			if hadLog {
				d.unmounted[tp] = true
			}
			return true
		})
	}
}

// anyDirHasLog looks for the files of a log in the usable directories. A log that cannot be reached is not found, so its replica stays offline.
func (m *Manager) anyDirHasLog(tp TopicPartition) bool {
	return slices.ContainsFunc(m.dirs, func(d *logDir) bool {
		if d.err() != nil {
			return false
		}
		name := path.Join(d.path, tp.String())
		in, err := d.fs.Stat(name)
		return err == nil && in.Dir && isLog(d.fs, name)
	})
}
