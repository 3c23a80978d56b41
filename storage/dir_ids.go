package storage

import (
	"slices"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logdir"
)

// noteSiblings writes into each log directory which others the node has, and finds those that it had and that are not there.
// Nobody can tell a disk that was replaced from one that is not mounted, so that one stays in the list until no replica is
// missed any more (ForgetMissing).
func (m *Manager) noteSiblings() {
	m.tellApart()
	var known []TopicID
	note := func(id TopicID) {
		if !slices.Contains(known, id) {
			known = append(known, id)
		}
	}
	isNew, unmarked := m.opts.Replaced, false
	for _, d := range m.dirs {
		if d.err() != nil {
			continue
		}
		for _, id := range d.props.Siblings {
			note(id)
		}
		for _, text := range d.beside {
			if id, err := format.ParseID(format.CleanShutdownFile, text); err == nil {
				note(id)
			}
		}
		isNew = isNew || d.props.Version < 0
		unmarked = unmarked || d.props.Version >= 0 && !d.props.Marked && len(d.beside) == 0
	}
	if m.opts.Replaced || isNew && unmarked {
		// Which ones there were is not known. An id that no directory has stands for them.
		if id, err := logdir.NewID(); err == nil {
			note(id)
		}
	}
	for _, d := range m.dirs {
		if d.id != (TopicID{}) {
			note(d.id)
		}
	}
	m.missing.Store(int32(len(known) - m.present()))
	m.writeSiblings(known)
}

// tellApart gives a log directory that has the id of another one, because its meta.properties or its whole disk is a copy, an id
// of its own. Else nobody would notice if one of the two was not there.
func (m *Manager) tellApart() {
	taken := map[TopicID]string{{}: ""}
	for _, d := range m.dirs {
		other, twice := taken[d.id]
		if twice && other != "" {
			id, err := logdir.NewID()
			if err != nil {
				_ = d.fail(err) // told by openDirs
				continue
			}
			m.opts.Log.Warn().Str("dir", d.path).Str("other", other).Stringer("directory_id", d.id).
				Msg("two log directories have one directory.id, as copies have: this one gets another")
			d.id = id
		}
		taken[d.id] = d.path
	}
}

// present counts the directories whose ids are known.
func (m *Manager) present() (n int) {
	for _, d := range m.dirs {
		if d.id != (TopicID{}) {
			n++
		}
	}
	return n
}

// writeSiblings writes each meta.properties that does not say what it should. Where that fails the directory goes offline.
func (m *Manager) writeSiblings(known []TopicID) {
	for _, d := range m.dirs {
		p := logdir.Properties{Identity: logdir.Identity{ClusterID: m.opts.ClusterID, NodeID: m.opts.NodeID}, Version: 1, ID: d.id, Siblings: known, Marked: true}
		if p.ClusterID == "" {
			p.ClusterID = d.props.ClusterID
		}
		if d.err() != nil || d.props.Equal(&p) {
			continue
		}
		if err := p.Write(d.fs, d.path); err != nil {
			_ = d.fail(err) // told by openDirs
			continue
		}
		d.props = p
	}
}

// DirsMissing reports whether the node had log directories that are not there: a log that is not found may be in one of them.
func (m *Manager) DirsMissing() bool { return m.missing.Load() > 0 }

// ForgetMissing is called when no replica is missed any more: what the directories that are not there held is elsewhere, or
// was given up.
func (m *Manager) ForgetMissing() {
	m.mu.RLock()
	closed := m.closed
	m.mu.RUnlock()
	if closed || m.anyOffline() || m.missing.Swap(0) == 0 {
		return
	}
	var known []TopicID
	for _, d := range m.dirs {
		known = append(known, d.id)
	}
	m.writeSiblings(known)
}
