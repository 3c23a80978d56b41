package storage

import (
	"errors"
	"path"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log is unmounted if its directory is a symbolic link behind which the start can read no log, and no other log directory has the
// log. The disk may also have been replaced, or the link made in advance. Only the metadata tells, so the caller of CreateLogIn decides
// whether the partition gets a new log (UnmountedLink). Until then, the log later loads as if this run had not happened:
//   - Every checkpoint keeps its entry (offsetsOf), and the note of its log start stays (startNotes.resume).
//   - If the log still needs recovery, a shutdown writes no clean-shutdown marker (markClean).

// findUnmounted takes the links without a log out of the entries of the directories.
func (m *Manager) findUnmounted(entries map[*logDir][]vfs.Info) {
	for _, d := range m.dirs {
		d.unmounted = map[TopicPartition]bool{}
		entries[d] = slices.DeleteFunc(entries[d], func(e vfs.Info) bool {
			tp, ok := parseLogDir(e.Name)
			if !ok || !e.Link || d.hasReadableLog(tp) {
				return false
			}
			// An operator may leave a link behind after moving a log.
			if !slices.ContainsFunc(m.dirs, func(other *logDir) bool { return other.hasReadableLog(tp) }) {
				m.opts.Log.Warn().Stringer("log", tp).Str("link", path.Join(d.path, e.Name)).Msg("the directory of a log is a link that leads to no log")
				d.unmounted[tp], m.preferred[tp] = true, d.path
			}
			return true
		})
	}
}

func (d *logDir) hasReadableLog(tp TopicPartition) bool {
	if d.err() != nil {
		return false
	}
	files, err := d.fs.List(path.Join(d.path, tp.String()))
	return err == nil && areLogs(files)
}

// UnmountedLink returns the path of the symbolic link behind which a partition's log may be, or "". It asks no disk.
func (m *Manager) UnmountedLink(tp TopicPartition) string {
	for _, d := range m.dirs {
		if m.isUnmounted(d, tp) {
			return path.Join(d.path, tp.String())
		}
	}
	return ""
}

func (m *Manager) isUnmounted(d *logDir, tp TopicPartition) bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return d.unmounted[tp]
}

// unmountedEntries returns what a checkpoint of a directory says about its unmounted logs. Under the directory's ckptMu.
func (m *Manager) unmountedEntries(d *logDir, file string) map[TopicPartition]int64 {
	m.mu.RLock()
	defer m.mu.RUnlock()
	offsets := map[TopicPartition]int64{}
	for tp := range d.unmounted {
		if off, ok := d.written[file][tp]; ok {
			offsets[tp] = off
		}
	}
	return offsets
}

// awaitsRecovery says that a clean-shutdown marker would vouch for an unmounted log that no shutdown has closed.
func (m *Manager) awaitsRecovery(d *logDir) bool {
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	return !d.clean && len(m.unmountedEntries(d, recoveryPointFile)) > 0
}

// giveUpUnmounted comes before a partition gets a new log in a directory. If the link is there, it must be gone or lead to an empty
// directory. A disk that was mounted since the start needs a restart, which loads its log with the checkpoints.
func (m *Manager) giveUpUnmounted(d *logDir, tp TopicPartition) error {
	if name := path.Join(d.path, tp.String()); m.isUnmounted(d, tp) {
		_, err := d.fs.Stat(name)
		if removed := errors.Is(err, errNotExist) && !errors.Is(err, vfs.ErrBrokenLink); !removed {
			if files, err := d.fs.List(name); err != nil || len(files) > 0 {
				return clientErrorf(kerr.KafkaStorageError, "%s is a link that leads to no empty directory: mount its disk and restart the broker, or remove the link", name)
			}
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		delete(d.unmounted, tp)
	}
	return nil
}
