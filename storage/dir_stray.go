package storage

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A stray is a directory named <topic>-<partition>.<unique>-stray. It holds records that were taken out of service although
// nobody asked for their deletion: a whole log that the metadata has no place for (StrayLog), or the committed records that a
// truncation removed (truncatecopy.go). A broker deletes no stray but an obsolete log. It never takes one back by
// itself, because the stray may lack any amount of later history. Only an operator does: by hand, or with a restore of the metadata
// (RecallStrays).

// strayLog is a stray that is a whole log with a topic id.
type strayLog struct {
	dir  *logDir
	name string // of its directory, within dir
	tp   TopicPartition
	id   TopicID
	// obsolete is when the log was set aside as obsolete, or zero.
	obsolete time.Time
}

// unique is the part of the name that orders strays by the time at which they were set aside.
func (s strayLog) unique() string { return s.name[strings.LastIndexByte(s.name, '.'):] }

// StrayLog takes a log out of service and makes its directory a stray. A power cut before SyncStrays may bring the log back.
func (m *Manager) StrayLog(tp TopicPartition) error {
	return m.takeOut(tp, format.StrayDirSuffix, func(l *Log, to string) error {
		m.noteStray(l.dir, path.Base(to))
		return nil
	})
}

// SyncStrays makes the strays durable that have been made so far. A caller needs that if the metadata would take the logs back.
func (m *Manager) SyncStrays() error {
	for _, d := range m.dirs {
		if err := d.syncNames(); err != nil {
			return err
		}
	}
	return nil
}

// syncNames makes the renames in a log directory durable, unless the directory is offline.
func (d *logDir) syncNames() error {
	if d.err() == nil {
		if err := d.fs.SyncDir(d.path); err != nil {
			return d.failOpen(err)
		}
	}
	return nil
}

// syncLogsBesideStrays is the periodic task that makes the names and topic ids of such logs durable; see Log.besideStray.
func (m *Manager) syncLogsBesideStrays(d *logDir, _ time.Time) {
	if !d.hasLogsBesideStrays.Swap(false) {
		return
	}
	var logs []*Log
	m.eachLog(d, func(l *Log) {
		if l.besideStray.Load() {
			logs = append(logs, l)
		}
	})
	err := parallel(flushesAtOnce, logs, func(l *Log) (err error) {
		l.housekeepingMu.Lock()
		defer l.housekeepingMu.Unlock()
		if !l.stopped.Load() && l.inService() == nil {
			err = l.flushBelow(0, false)
			l.besideStray.Store(err != nil)
		}
		return err
	})
	if err != nil {
		d.hasLogsBesideStrays.Store(true) // the disk may only be full
	}
}

// strayName is the path of a new stray of a partition.
func (m *Manager) strayName(d *logDir, tp TopicPartition) string {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.deleteID++
	return m.outName(&Log{tp: tp, dir: d}, format.StrayDirSuffix, m.deleteID)
}

// noteStray is called with the name of each stray that is found or made in a log directory.
func (m *Manager) noteStray(d *logDir, name string) {
	d.strayCount.stale.Store(true)
	log, _, _ := format.ParseAside(name)
	tp, ok := format.ParseLogDir(log)
	if !ok {
		return // a long name was cut
	}
	id := format.StoredID(d.fs, path.Join(d.path, name))
	if id == (TopicID{}) {
		return
	}
	s := strayLog{dir: d, name: name, tp: tp, id: id}
	s.obsolete = s.obsoleteSince()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.strays[tp] = append(m.strays[tp], s)
}

// SetAside is the log directory that holds a whole log of a partition as a stray, "" if there is none.
func (m *Manager) SetAside(tp TopicPartition, id TopicID) string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, s := range m.strays[tp] {
		if s.id == id && s.dir.err() == nil {
			return s.dir.path
		}
	}
	return ""
}

// RecallStrays takes the strays back into service that are whole logs and that wanted accepts. It is for an operator's
// request only. Of several strays of a partition the newest is taken. A stray stays where it is if the partition has a log,
// or if other logs of that topic name have another topic id.
func (m *Manager) RecallStrays(wanted func(TopicPartition, TopicID) bool) error {
	topicIDs := map[string]TopicID{}
	for _, l := range m.all() {
		topicIDs[l.tp.Topic] = l.ID()
	}
	for _, s := range m.newestStraysFirst() {
		if id, known := topicIDs[s.tp.Topic]; known && id != s.id || m.Log(s.tp) != nil || !wanted(s.tp, s.id) {
			m.opts.Log.Warn().Str("dir", path.Join(s.dir.path, s.name)).Msg("a stray log stays set aside: it is obsolete, its topic is unknown, or another log or topic has its name")
			continue
		}
		if _, err := s.dir.fs.Stat(path.Join(s.dir.path, s.name)); errors.Is(err, fs.ErrNotExist) {
			continue // an operator needed the space
		}
		if err := m.recall(s); err != nil {
			return fmt.Errorf("take back %s: %w", path.Join(s.dir.path, s.name), err)
		}
		topicIDs[s.tp.Topic] = s.id
	}
	return nil
}

func (m *Manager) newestStraysFirst() (all []strayLog) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, strays := range m.strays {
		all = append(all, strays...)
	}
	slices.SortFunc(all, func(a, b strayLog) int { return cmp.Compare(b.unique(), a.unique()) })
	return all
}

// recall renames a stray back and loads it. The partition has no log.
func (m *Manager) recall(s strayLog) error {
	d := s.dir
	_, err := m.addLog(d, s.tp, s.id, m.opts.Defaults, func() (*Log, error) {
		l := m.newLog(d, s.tp, m.opts.Defaults)
		if err := d.vacate(l.path); err != nil {
			return nil, err
		}
		if err := vfs.RenameDurably(d.fs, path.Join(d.path, s.name), l.path); err != nil {
			return nil, d.failOpen(err)
		}
		d.strayCount.stale.Store(true)
		m.mu.Lock()
		m.strays[s.tp] = slices.DeleteFunc(m.strays[s.tp], func(other strayLog) bool { return other == s })
		m.mu.Unlock()
		l.id.Store(&s.id)
		return l, l.loadLate()
	})
	return err
}

// loadLate loads a log that the start did not load. No checkpoint describes it.
func (l *Log) loadLate() error {
	l.linked = true
	if err := l.load(loadState{late: true}); err != nil {
		return l.dir.failOpen(fmt.Errorf("load %s: %w", l.tp, err))
	}
	l.mayBeCommitted = l.LogEndOffset()
	l.log.Info().Stringer("log", l.tp).Str("dir", l.dir.path).Int64("log_end", l.LogEndOffset()).
		Msg("a log that was set aside or missing is back")
	return nil
}

// StrayUsage describes the strays of a log directory.
type StrayUsage struct {
	// Strays is the number of -stray directories, Bytes the size of their files.
	Strays int
	Bytes  int64
	// Truncations counts, since the start, how often committed records were set aside before a truncation.
	Truncations int64
}

// strayCount is the StrayUsage of a log directory, kept in memory so that asking for it never waits for the disk.
type strayCount struct {
	stale                      atomic.Bool // this process has changed the strays since they were counted
	strays, bytes, truncations atomic.Int64
	counted                    time.Time // only for countStrays
}

func (c *strayCount) usage() StrayUsage {
	return StrayUsage{Strays: int(c.strays.Load()), Bytes: c.bytes.Load(), Truncations: c.truncations.Load()}
}

// recountStraysAfter is how long it takes at most to notice that an operator has removed a stray.
const recountStraysAfter = time.Minute

// countStrays brings the count of a directory up to date. A directory without strays is not read.
func (m *Manager) countStrays(d *logDir, now time.Time) {
	c := &d.strayCount
	if !c.stale.Swap(false) && (c.strays.Load() == 0 || now.Sub(c.counted) < recountStraysAfter) || d.err() != nil {
		return
	}
	entries, err := m.files.List(d.path)
	if err != nil {
		c.stale.Store(true)
		return
	}
	var strays, bytes int64
	for _, e := range entries {
		if !isStray(e) {
			continue
		}
		strays++
		files, _ := m.files.List(path.Join(d.path, e.Name)) // an operator may be removing it; the next count is right
		for _, f := range files {
			bytes += f.Size
		}
	}
	c.counted = now
	c.strays.Store(strays)
	c.bytes.Store(bytes)
}

func isStray(e vfs.Info) bool {
	_, suffix, ok := format.ParseAside(e.Name)
	return ok && e.Dir && suffix == format.StrayDirSuffix
}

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
