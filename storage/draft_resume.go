package storage

import (
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// A resumable draft is in the directory <topic>-<partition>.<content>-draft. The next process recovers the draft like any log after a
// crash, and continues at its end. Start removes the drafts that nobody has resumed.

func (m *Manager) draftPath(d *logDir, o DraftOptions) string {
	if o.Content == [16]byte{} {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.deleteID++
		return m.outName(&Log{tp: o.TopicPartition, dir: d}, format.DeleteDirSuffix, m.deleteID)
	}
	name, unique := o.String(), fmt.Sprintf(".%x%s", o.Content, format.DraftDirSuffix)
	return path.Join(d.path, name[:min(len(name), format.LongestName-len(unique))]+unique)
}

// ResumeDraft returns the draft with the same Content that an earlier process has left in a log directory. It returns nil if there is no
// such draft, or if that draft does not have the batches from o.Start on.
func (m *Manager) ResumeDraft(dir string, o DraftOptions) *Draft {
	d := m.dirAt(dir)
	if d == nil || d.err() != nil {
		return nil
	}
	if _, found := m.leftDrafts.LoadAndDelete(m.draftPath(d, o)); !found {
		return nil
	}
	draft := &Draft{m: m, log: m.newDraftLog(d, o)}
	l := draft.log
	err := l.load(loadState{})
	if err == nil {
		err = l.writeID(l.fs, o.ID) // a power cut may have torn the id
	}
	if err == nil && l.Size() > 0 && l.LogStartOffset() <= o.Start {
		l.SetHighWatermark(l.LogEndOffset())
		return draft
	}
	if err != nil && !errors.Is(err, errNoLog) {
		l.log.Warn().Err(err).Str("dir", l.path).Msg("cannot resume a log that a restore has begun, so it is built again")
	}
	if l.segs.Load() != nil {
		l.shut()
	}
	m.removeDraft(d, l.path)
	return nil
}

// Dir is the log directory of the draft.
func (d *Draft) Dir() string { return d.log.Dir() }

// Size is the number of bytes in the batches.
func (d *Draft) Size() int64 { return d.log.Size() }

// Suspend leaves a draft to the next process, unless it has become a log.
func (d *Draft) Suspend() {
	if !d.installed.Load() {
		d.log.shut()
	}
}

// RemoveLeftDrafts removes the drafts of earlier processes that were not resumed.
func (m *Manager) RemoveLeftDrafts() {
	m.leftDrafts.Range(func(name, d any) bool {
		m.leftDrafts.Delete(name)
		m.removeDraft(d.(*logDir), name.(string))
		return true
	})
}

// removeDraft frees the space of a resumable draft at once, because a restore runs before the background work starts. The rename comes
// first, so that no process resumes a draft that lacks some of its files.
func (m *Manager) removeDraft(d *logDir, name string) {
	if !strings.HasSuffix(name, format.DraftDirSuffix) {
		m.removeLater(d, name, m.opts.Now())
		return
	}
	to, err := m.draftPath(d, DraftOptions{TopicPartition: TopicPartition{Topic: "draft"}}), d.err()
	if err == nil {
		err = vfs.RenameDurably(m.opts.FS, name, to)
	}
	if err == nil {
		_, err = removeLog(m.opts.FS, to)
	}
	if err != nil {
		m.opts.Log.Warn().Err(err).Str("dir", name).Msg("cannot remove a log that a restore has begun")
	}
}
