package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// An obsolete log is a stray that may be deleted: the metadata records that the balancer has rebuilt the replica elsewhere
// while this broker was away. An empty file in the stray says so. The file's name has the stray's unique part, so the file
// means nothing once an operator has taken the log back, even if the log becomes a stray again.

func (s strayLog) obsoleteFile() string { return path.Join(s.dir.path, s.name, "obsolete"+s.unique()) }

// Obsolete describes an obsolete log.
type Obsolete struct {
	TopicPartition
	ID TopicID
	// Dir is the log directory, and Since is when the log was set aside.
	Dir   string
	Since time.Time
	stray strayLog
}

// StrayObsoleteLog is StrayLog for a log that DeleteObsolete may delete later. After a crash in between it is an ordinary stray.
func (m *Manager) StrayObsoleteLog(tp TopicPartition) error {
	return m.takeOut(tp, format.StrayDirSuffix, m.markObsolete)
}

func (m *Manager) markObsolete(l *Log, to string) error {
	s := strayLog{dir: l.dir, name: path.Base(to)}
	file, err := l.dir.fs.Create(s.obsoleteFile())
	if err == nil {
		err = file.Close()
	}
	m.noteStray(s.dir, s.name)
	return err
}

// obsoleteSince is when a stray was set aside as obsolete, or the zero time. Its name has the time; see outName.
func (s strayLog) obsoleteSince() time.Time {
	var nanos int64
	if _, err := fmt.Sscanf(s.unique(), ".%16x", &nanos); err != nil {
		return time.Time{}
	}
	if _, err := s.dir.fs.Stat(s.obsoleteFile()); err != nil {
		return time.Time{}
	}
	return time.Unix(0, nanos)
}

// ObsoleteLogs lists the obsolete logs in the directories that are online. It asks no disk.
func (m *Manager) ObsoleteLogs() (all []Obsolete) {
	for _, s := range m.newestStraysFirst() {
		if !s.obsolete.IsZero() && s.dir.err() == nil {
			all = append(all, Obsolete{s.tp, s.id, s.dir.path, s.obsolete, s})
		}
	}
	return all
}

// DeleteObsolete deletes an obsolete log, unless an operator has removed it or its mark.
func (m *Manager) DeleteObsolete(o Obsolete) (deleted bool, err error) {
	s := o.stray
	if err := s.dir.fs.Remove(s.obsoleteFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return false, err
	} else if err == nil {
		from := path.Join(s.dir.path, s.name)
		to := strings.TrimSuffix(from, format.StrayDirSuffix) + format.DeleteDirSuffix
		if err := s.dir.fs.Rename(from, to); err != nil {
			return false, err
		}
		m.removeLater(s.dir, to, m.opts.Now())
		deleted = true
	}
	s.dir.strayCount.stale.Store(true)
	kept := !deleted && s.exists()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.strays[s.tp] = slices.DeleteFunc(m.strays[s.tp], func(other strayLog) bool { return other == s })
	if s.obsolete = (time.Time{}); kept {
		m.strays[s.tp] = append(m.strays[s.tp], s)
	}
	return deleted, nil
}

func (s strayLog) exists() bool {
	_, err := s.dir.fs.Stat(path.Join(s.dir.path, s.name))
	return !errors.Is(err, fs.ErrNotExist)
}

// IsObsolete says whether the newest whole stray of a partition is an obsolete log.
func (m *Manager) IsObsolete(tp TopicPartition, id TopicID) (obsolete bool) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	newest := ""
	for _, s := range m.strays[tp] {
		if s.id == id && s.unique() > newest {
			newest, obsolete = s.unique(), !s.obsolete.IsZero()
		}
	}
	return obsolete
}

// KeepObsoleteLogs turns all obsolete logs into ordinary strays, which only an operator deletes.
func (m *Manager) KeepObsoleteLogs() error {
	for _, o := range m.ObsoleteLogs() {
		if err := vfs.RemoveDurably(o.stray.dir.fs, o.stray.obsoleteFile()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		m.mu.Lock()
		if at := slices.Index(m.strays[o.TopicPartition], o.stray); at >= 0 {
			m.strays[o.TopicPartition][at].obsolete = time.Time{}
		}
		m.mu.Unlock()
	}
	return nil
}
