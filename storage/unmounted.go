package storage

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A log is unmounted if its directory is a symbolic link behind which the start can read no log, and no other log directory has the
// log. The link may also have been made in advance. Only the metadata tells, so the caller of CreateLogIn makes a log only for a new
// replica (UnmountedLink). Until then, the log later loads as if this run had not happened:
//   - Every checkpoint keeps its entry (offsetsOf), and the note of its log start stays (startNotes.resume).
//   - If the log still needs recovery, a shutdown writes no clean-shutdown marker (markClean).

// findUnmounted takes the links without a log out of the entries of the directories.
func (m *Manager) findUnmounted(entries map[*logDir][]vfs.Info) {
	for _, d := range m.dirs {
		d.unmounted = map[TopicPartition]bool{}
		entries[d] = slices.DeleteFunc(entries[d], func(e vfs.Info) bool {
			tp, ok := format.ParseLogDir(e.Name)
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

// hasReadableLog needs a topic id or a segment. A broker can leave other files on a mount point whose disk is unmounted while it runs.
func (d *logDir) hasReadableLog(tp TopicPartition) bool {
	if d.err() != nil {
		return false
	}
	files, err := d.fs.List(path.Join(d.path, tp.String()))
	return err == nil && slices.ContainsFunc(files, func(f vfs.Info) bool {
		_, suffix, _ := format.ParseFileName(f.Name)
		return f.Name == format.PartitionMetaFile || suffix == format.LogSuffix
	})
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

// awaitsRecovery returns the unmounted logs that no shutdown has closed, and for which a clean-shutdown marker must not vouch.
func (m *Manager) awaitsRecovery(d *logDir) (logs []string) {
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	for tp := range m.unmountedEntries(d, format.RecoveryPointFile) {
		if !d.clean {
			logs = append(logs, tp.String())
		}
	}
	slices.Sort(logs)
	return logs
}

// UnmountedLinks returns the paths of all unmounted logs.
func (m *Manager) UnmountedLinks() (links []string) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, d := range m.dirs {
		for tp := range d.unmounted {
			links = append(links, path.Join(d.path, tp.String()))
		}
	}
	slices.Sort(links)
	return links
}

// giveUpUnmounted comes before a partition gets a new log in a directory.
func (m *Manager) giveUpUnmounted(d *logDir, tp TopicPartition) error {
	if m.isUnmounted(d, tp) && !d.mayUseLink(tp) {
		return protocol.Errorf(kerr.KafkaStorageError, "%s is a link that may lead to an older log: remove the link, or mount its disk and restart the broker",
			path.Join(d.path, tp.String()))
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, d := range m.dirs {
		delete(d.unmounted, tp)
	}
	return nil
}

// mayUseLink says that the link of an unmounted log is gone, or leads to an empty directory that has had no log. Otherwise the
// directory may be a bare mount point, and a later mount would hide the new records.
func (d *logDir) mayUseLink(tp TopicPartition) bool {
	name := path.Join(d.path, tp.String())
	if _, err := d.fs.Stat(name); err != nil {
		return errors.Is(err, fs.ErrNotExist) && !errors.Is(err, vfs.ErrBrokenLink)
	}
	files, err := d.fs.List(name)
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	_, hadLog := d.written[format.RecoveryPointFile][tp]
	return err == nil && len(files) == 0 && !hadLog
}
