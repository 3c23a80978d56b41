package storage

import (
	"encoding/json"
	"errors"
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// logHome is a log's directory as a start finds it.
type logHome struct {
	dir *logDir
	// link tells that the directory is a symbolic link.
	link bool
	// movedTo and movedFrom are the ids in the marks of a Move, empty where there is none.
	movedTo, movedFrom string
}

// resolveMoves decides about the remains of moves that a crash has interrupted, before any log is loaded. entries has what
// was found in the directories, and keeps one entry for each log. The directories of copies become leftovers. See Move.
func (m *Manager) resolveMoves(entries map[*logDir][]vfs.Info) error {
	homes := map[TopicPartition][]logHome{}
	for _, d := range m.dirs {
		for _, e := range entries[d] {
			if tp, ok := parseFutureDir(e.Name); ok && e.Dir {
				if name := path.Join(d.path, e.Name); strings.HasPrefix(path.Ext(name), automaticPrefix) {
					m.removeLater(d, name, m.opts.Now())
				} else {
					m.leftovers[tp] = append(m.leftovers[tp], name)
				}
				continue
			}
			tp, ok := format.ParseLogDir(e.Name)
			if !ok || !e.Dir {
				continue
			}
			homes[tp] = append(homes[tp], logHome{dir: d, link: e.Link, movedTo: m.readMark(d, tp, format.MovedToFile)})
		}
	}
	for tp, found := range homes {
		h, err := m.oneHome(tp, found, entries)
		if err != nil {
			return err
		}
		if h.movedTo != "" || h.movedFrom != "" {
			m.judgeAlone(tp, h, entries)
		}
	}
	return nil
}

// onceEach leaves out links to logs that are found under another name too: a log was moved to another log directory, and a link
// left in its place.
func onceEach(tp TopicPartition, found []logHome, entries map[*logDir][]vfs.Info) []logHome {
	files := func(h logHome) []vfs.Info {
		all, _ := h.dir.fs.List(path.Join(h.dir.path, tp.String())) // what cannot be listed is like no other
		return all
	}
	// Those that are no links come first.
	slices.SortStableFunc(found, func(a, b logHome) int {
		switch {
		case a.link == b.link:
			return 0
		case b.link:
			return -1
		}
		return 1
	})
	var once []logHome
	for _, h := range found {
		own := files(h)
		same := func(o logHome) bool { return slices.Equal(files(o), own) && own != nil }
		if h.link && slices.ContainsFunc(once, same) {
			leaveOut(tp, h.dir, entries)
			continue
		}
		once = append(once, h)
	}
	return once
}

// oneHome sets aside all but one of the directories that hold a log, if it is moves that left them.
func (m *Manager) oneHome(tp TopicPartition, found []logHome, entries map[*logDir][]vfs.Info) (logHome, error) {
	several := len(found) > 1
	usable := func(h logHome) bool {
		if h.dir.err() == nil && several && !format.IsLog(h.dir.fs, path.Join(h.dir.path, tp.String())) {
			leaveOut(tp, h.dir, entries)
			return false
		}
		return h.dir.err() == nil
	}
	if found = slices.DeleteFunc(found, func(h logHome) bool { return !usable(h) }); len(found) == 0 {
		return logHome{}, nil
	}
	if len(found) > 1 {
		found = onceEach(tp, found, entries)
	}
	for i := range found {
		if len(found) > 1 || m.anyOffline() { // else it does not matter
			found[i].movedFrom = m.readMark(found[i].dir, tp, format.MovedFromFile)
		}
	}
	for len(found) > 1 {
		a, b := found[0], found[1]
		loser := 0
		switch {
		case a.loses(b):
		case b.loses(a):
			loser = 1
		default:
			// One of the directories was missing for a while, and the replica was made anew in the other.
			if !isOutdated(tp, a.dir, b.dir) {
				loser = 1
			}
			m.opts.Log.Warn().Stringer("log", tp).Str("set_aside", found[loser].dir.path).Str("used", found[1-loser].dir.path).
				Msg("a log is in two log directories: the one that has less, or is of an earlier topic, is set aside as -stray")
			m.shortened.Store(true) // nobody knows whether the one that stays has all that was committed
			m.setAsideStray(tp, found[loser].dir, entries)
			found = slices.Delete(found, loser, loser+1)
			continue
		}
		m.opts.Log.Info().Stringer("log", tp).Str("from", found[loser].dir.path).Str("to", found[1-loser].dir.path).
			Msg("resolved a move between log directories that was interrupted by a shutdown")
		m.setAside(tp, found[loser].dir, entries)
		if w := &found[1-loser]; w.movedFrom == found[loser].dir.id.String() {
			m.removeMark(tp, w.dir, format.MovedFromFile)
			w.movedFrom = "" // it has done its work, even if that directory failed just now
		}
		found = slices.Delete(found, loser, loser+1)
	}
	return found[0], nil
}

// loses says whether the log at h is the one of two that does not count.
func (h logHome) loses(other logHome) bool {
	switch {
	case h.movedTo == other.dir.id.String():
		return true
	case other.movedTo == h.dir.id.String():
		return false
	case (h.movedTo != "") != (other.movedTo != ""):
		return h.movedTo != ""
	}
	return h.movedFrom == other.dir.id.String() // a move that could not be completed, and was not
}

// setAside renames a log's directory for removal. Where that fails the directory goes offline.
func (m *Manager) setAside(tp TopicPartition, d *logDir, entries map[*logDir][]vfs.Info) {
	m.deleteID++
	to := m.outName(&Log{tp: tp, dir: d}, format.DeleteDirSuffix, m.deleteID)
	if err := vfs.RenameDurably(d.fs, path.Join(d.path, tp.String()), to); err != nil {
		_ = d.fail(err) // the caller loads nothing from it then
	}
	m.removeLater(d, to, m.opts.Now().Add(time.Duration(m.opts.Defaults.FileDeleteDelayMs)*time.Millisecond))
	leaveOut(tp, d, entries)
}

// setAsideStray renames a log's directory as StrayLog does. Where that fails the directory goes offline.
func (m *Manager) setAsideStray(tp TopicPartition, d *logDir, entries map[*logDir][]vfs.Info) {
	if d.warnOfUnsavedOffsets(m.opts.Log, tp, d.saveUnloadedStrayStart(tp)); d.err() != nil {
		return
	}
	to := m.strayName(d, tp)
	if err := vfs.RenameDurably(d.fs, path.Join(d.path, tp.String()), to); err != nil {
		_ = d.fail(err) // the caller loads nothing from it then
		return
	}
	m.noteStray(d, path.Base(to))
	leaveOut(tp, d, entries)
}

// isOutdated says whether the log in a gives way to the partition's log in b. Logs of two topics cannot be compared. The topic was then
// created again while one log was out of reach, so the log that was in service last stays.
func isOutdated(tp TopicPartition, a, b *logDir) bool {
	x, y := format.StoredID(a.fs, path.Join(a.path, tp.String())), format.StoredID(b.fs, path.Join(b.path, tp.String()))
	order := slices.Compare(lastInService(a, tp), lastInService(b, tp))
	lostStamp := (a.stamp.Get().BrokerEpoch == 0) != (b.stamp.Get().BrokerEpoch == 0) // an operator has removed one
	if twoTopics := x != y && x != (TopicID{}) && y != (TopicID{}); twoTopics && order != 0 && !lostStamp {
		return order < 0
	}
	return lessComplete(tp, a, b)
}

// lastInService orders logs by the stamps of their directories, and then by whether the directory's checkpoint still has the log.
func lastInService(d *logDir, tp TopicPartition) []int64 {
	stamp, checkpointed := d.stamp.Get(), int64(0)
	if _, ok := d.written[format.RecoveryPointFile][tp]; ok {
		checkpointed = 1
	}
	return []int64{stamp.BrokerEpoch, stamp.MetadataWrite, checkpointed}
}

// lessComplete says whether of two logs of a partition the one in a ends before the one in b: in an older leader epoch, or in
// the same at a smaller offset. Segments are not read for that.
func lessComplete(tp TopicPartition, a, b *logDir) bool {
	x, y := lastOf(a, tp), lastOf(b, tp)
	return slices.Compare(x[:], y[:]) < 0
}

// lastOf is the last leader epoch of a log, the base offset of its last segment, and how large that is; -1 where that cannot
// be read.
func lastOf(d *logDir, tp TopicPartition) [3]int64 {
	last := [3]int64{-1, -1, -1}
	dir := path.Join(d.path, tp.String())
	if epochs := storedEpochs(d.fs, dir); len(epochs) > 0 {
		last[0] = int64(epochs[len(epochs)-1].Epoch)
	}
	files, _ := d.fs.List(dir) // what cannot be listed loses
	for _, f := range files {
		if base, suffix, ok := format.ParseFileName(f.Name); ok && suffix == format.LogSuffix && base > last[1] {
			last[1], last[2] = base, f.Size
		}
	}
	return last
}

// storedEpochs returns the leader epochs of a log that is not loaded, or none if the file cannot be read.
func storedEpochs(fsys vfs.FS, dir string) []EpochStart {
	name := path.Join(dir, format.EpochFile)
	data, err := format.ReadFile(fsys, name, format.SmallFileLimit)
	if err != nil {
		return nil
	}
	epochs, _ := format.ParseEpochs(name, data)
	return epochs
}

func leaveOut(tp TopicPartition, d *logDir, entries map[*logDir][]vfs.Info) {
	entries[d] = slices.DeleteFunc(entries[d], func(e vfs.Info) bool { return e.Name == tp.String() })
}

// judgeAlone decides on the only log of its name that says that it was moved. If the directory that it names can be looked
// into, the move did not happen, or is over. If not, the log there may be the one that counts: then it is as good as lost
// with that directory, and this one left alone, under a name that no other gets.
func (m *Manager) judgeAlone(tp TopicPartition, h logHome, entries map[*logDir][]vfs.Info) {
	if !m.lookedInto(h.movedTo) || !m.lookedInto(h.movedFrom) {
		m.opts.Log.Error().Stringer("log", tp).Str("dir", h.dir.path).Str("directory_id", max(h.movedTo, h.movedFrom)).
			Msg("a log was being moved to or from a directory that cannot be used: it may be out of date and is not used")
		leaveOut(tp, h.dir, entries)
		m.changing[tp] = errMoveInDoubt
		return
	}
	if h.movedTo != "" {
		m.removeMark(tp, h.dir, format.MovedToFile)
	}
	if h.movedFrom != "" {
		m.removeMark(tp, h.dir, format.MovedFromFile)
	}
}

// lookedInto says whether all is known of a directory that a mark names. One that is none of ours does not matter.
func (m *Manager) lookedInto(id string) bool {
	there := func(d *logDir) bool { return d.err() == nil && d.id.String() == id }
	return id == "" || slices.ContainsFunc(m.dirs, there) || !m.anyOffline()
}

func (m *Manager) anyOffline() bool {
	return slices.ContainsFunc(m.dirs, func(d *logDir) bool { return d.err() != nil })
}

// removeMark removes a mark of a Move durably. If it cannot, the directory is offline: the caller loads nothing from it then.
func (m *Manager) removeMark(tp TopicPartition, d *logDir, file string) {
	if err := vfs.RemoveDurably(d.fs, path.Join(d.path, tp.String(), file)); err != nil {
		_ = d.fail(err) // told by openDirs
	}
}

// readMark reads a mark of a Move in a log's directory, "" if there is none. If it cannot be read, the directory is offline.
func (m *Manager) readMark(d *logDir, tp TopicPartition, file string) string {
	name := path.Join(d.path, tp.String(), file)
	data, err := format.ReadFile(d.fs, name, format.SmallFileLimit)
	if errors.Is(err, fs.ErrNotExist) || d.err() != nil {
		return ""
	}
	if err != nil {
		_ = d.fail(err) // nothing is loaded from it then
		return ""
	}
	var mark moveMark
	if err := json.Unmarshal(data, &mark); err != nil {
		m.opts.Log.Warn().Err(err).Str("file", name).Msg("ignoring an unreadable marker file of a move between log directories")
		return ""
	}
	return mark.Directory
}

// parseFutureDir splits the name of a copy's directory.
func parseFutureDir(name string) (TopicPartition, bool) {
	log, suffix, ok := format.ParseAside(name)
	if !ok || suffix != format.FutureDirSuffix {
		return TopicPartition{}, false
	}
	return format.ParseLogDir(log)
}
