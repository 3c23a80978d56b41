package storage

import (
	"errors"
	"fmt"
	"math"
	"path"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	agreed "github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Draft is a log that a restore builds from copied batches. Until Finish, its directory has a name that no start takes for a log's. The
// next start removes what a killed process has left, unless it is resumed. One goroutine at a time may use a draft.
type Draft struct {
	m   *Manager
	log *Log
	// start is the log start offset, once the draft is sealed.
	start     int64
	installed atomic.Bool
	// unsynced counts the bytes that were appended since the last sync.
	unsynced int
}

// offerKey names the log that an offered draft becomes.
type offerKey struct {
	tp TopicPartition
	id TopicID
}

// DraftOptions describe a draft.
type DraftOptions struct {
	TopicPartition
	ID TopicID
	// Start is the offset below which no batch begins.
	Start                   int64
	SegmentBytes, SegmentMs int64
	// Content makes the draft resumable, unless it is zero. Two drafts may have the same Content only if they get the same batches.
	Content [16]byte
}

func (m *Manager) newDraftLog(d *logDir, o DraftOptions) *Log {
	cfg := m.opts.Defaults
	cfg.SegmentBytes, cfg.SegmentMs, cfg.FlushMessages, cfg.Preallocate = o.SegmentBytes, o.SegmentMs, math.MaxInt64, false
	l := m.newLog(d, o.TopicPartition, cfg)
	l.path, l.nudge = m.draftPath(d, o), func(*Log) {}
	return l
}

// BeginDraft begins a log in a log directory. Its first batch must not begin below Start.
func (m *Manager) BeginDraft(dir string, o DraftOptions) (*Draft, error) {
	if err := m.DirErr(dir); err != nil {
		return nil, err
	}
	l := m.newDraftLog(m.dirAt(dir), o)
	err := l.fs.MkdirAll(l.path)
	if err == nil {
		err = l.writeID(l.fs, o.ID)
	}
	if err == nil {
		err = l.startAt(o.Start)
	}
	if err != nil {
		return nil, l.dir.failOpen(err)
	}
	return &Draft{m: m, log: l}, nil
}

// End is the offset after the last batch.
func (d *Draft) End() int64 { return d.log.LogEndOffset() }

// LatestEpoch is the leader epoch of the last batch, or -1.
func (d *Draft) LatestEpoch() int32 { return d.log.LatestEpoch() }

// Append adds whole batches, as a follower does. The batches count as committed.
func (d *Draft) Append(batches []byte) error {
	for len(batches) > 0 {
		n, err := fitOneSegment(batches)
		if err != nil {
			return err
		}
		res, err := d.log.AppendAsFollower(batches[:n], math.MaxInt32)
		if err != nil {
			return err
		}
		d.log.SetHighWatermark(res.LastOffset + 1)
		batches, d.unsynced = batches[n:], d.unsynced+n
	}
	if d.unsynced < draftSyncBytes {
		return nil
	}
	d.unsynced = 0
	return errors.Join(d.log.Flush(), d.log.spillIndexes())
}

const (
	// draftAppendBytes bounds one append, because a segment rolls only between appends.
	draftAppendBytes = 1 << 20
	// A draft is synced every draftSyncBytes, so that the disk writes during the download and not after it.
	draftSyncBytes = 32 << 20
)

// fitOneSegment returns the size of the first batches that one append may write. The offsets of a segment are 32 bits apart at most.
func fitOneSegment(batches []byte) (size int, err error) {
	for rest := batches; len(rest) > 0; {
		var b protocol.Batch
		if b, rest, err = protocol.NextBatch(rest); err != nil {
			return 0, err
		}
		if size > 0 && (size+len(b) > draftAppendBytes || b.LastOffset()-protocol.Batch(batches).BaseOffset() > math.MaxInt32/2) {
			break
		}
		size += len(b)
	}
	return size, nil
}

// Producers returns the state of the producers at the end of the draft.
func (d *Draft) Producers() []ProducerState { return d.log.ActiveProducers() }

// SetOrigin gives a complete draft the compaction origin of the log from which it was copied. Nothing is known about its gaps.
func (d *Draft) SetOrigin(origin int64) error {
	if origin == 0 {
		return nil
	}
	d.log.housekeepingMu.Lock()
	defer d.log.housekeepingMu.Unlock()
	return d.log.storeCompaction(agreed.State{Origin: origin, Foreign: d.End()}, cleaner.Notes{})
}

// Finish makes the draft durable, and takes it into service as the log of its partition. A log that the partition had becomes a
// stray. start is the log start offset. If the draft has no batch, previousEpoch is the leader epoch of the record before its end.
func (d *Draft) Finish(start int64, previousEpoch int32) error {
	m, draft := d.m, d.log
	if draft.Size() == 0 {
		if err := draft.SetPreviousEpoch(previousEpoch); err != nil {
			return err
		}
	}
	err := d.seal(start)
	if err == nil && m.Log(draft.tp) != nil {
		err = errors.Join(m.StrayLog(draft.tp), m.SyncStrays())
	}
	if err != nil {
		return err
	}
	l, err := m.addLog(draft.dir, draft.tp, draft.ID(), m.opts.Defaults, func() (*Log, error) { return d.install(m.opts.Defaults) })
	if err != nil {
		return err
	}
	return l.Flush() // outside of addLog's lock, so that the syncs of many logs overlap
}

// Offer is Finish for a running broker, whose topic does not exist yet. The draft stays aside until CreateLogIn is called with
// its partition and topic id, and then takes the place of the empty log.
func (d *Draft) Offer(start int64) error {
	if err := d.seal(start); err != nil {
		return err
	}
	d.m.Prefer(d.log.tp, d.log.Dir())
	d.m.offers.Store(offerKey{d.log.tp, d.log.ID()}, d)
	return nil
}

// takeOffer returns the log that an offered draft becomes, or nil if no draft is offered.
func (m *Manager) takeOffer(dir *logDir, tp TopicPartition, id TopicID, cfg LogConfig) (*Log, error) {
	offered, found := m.offers.Load(offerKey{tp, id})
	if !found {
		return nil, nil //nolint:nilnil // no log, and nothing in the way of one
	}
	d := offered.(*Draft)
	if d.log.dir != dir {
		return nil, protocol.Errorf(kerr.KafkaStorageError, "the records of %s were restored in %s", tp, d.log.Dir())
	}
	l, err := d.install(cfg)
	if err != nil {
		return nil, err
	}
	m.offers.Delete(offerKey{tp, id})
	return l, l.Flush()
}

func (d *Draft) seal(start int64) error {
	d.start = start
	defer d.log.shut()
	return d.log.close()
}

func (d *logDir) setInstalling(draft *Draft) {
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	d.installing = draft
}

// saveStart makes a log start durable that lies within the first batch. It precedes the rename, because a log that has its name counts as
// complete, and would bring deleted records back after a kill.
func (d *Draft) saveStart() error {
	if d.start <= d.log.LogStartOffset() {
		return nil
	}
	d.log.dir.setInstalling(d)
	return d.m.checkpoint(d.log.dir, format.LogStartFile)
}

// install renames a sealed draft and loads it, within addLog. The new name is durable after the next flush.
func (d *Draft) install(cfg LogConfig) (*Log, error) {
	l, end := d.m.newLog(d.log.dir, d.log.tp, cfg), d.End()
	if err := l.dir.vacate(l.path); err != nil {
		return nil, err
	}
	if err := d.saveStart(); err != nil {
		return nil, err
	}
	if err := l.fs.Rename(d.log.path, l.path); err != nil {
		return nil, l.dir.fail(err)
	}
	d.installed.Store(true)
	l.id.Store(new(d.log.ID()))
	if err := l.load(loadState{clean: true, recoveryPoint: end, logStart: d.start, highWatermark: end}); err != nil {
		return nil, l.dir.failOpen(fmt.Errorf("load %s: %w", l.tp, err))
	}
	l.parentUnsynced = true
	return l, nil
}

// Discard removes a draft, unless it has become a log.
func (d *Draft) Discard() {
	d.m.offers.CompareAndDelete(offerKey{d.log.tp, d.log.ID()}, d)
	if !d.installed.Load() {
		d.log.shut()
		d.m.removeDraft(d.log.dir, d.log.path)
	}
}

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
