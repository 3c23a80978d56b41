package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/producers"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// The reasons why a log of some name cannot be created.
var (
	// ErrBeingDeleted passes by itself, when the background work on the earlier log has ended.
	ErrBeingDeleted = protocol.Errorf(kerr.KafkaStorageError, "an earlier log of the partition is still being deleted or set aside")
	errBeingCreated = protocol.Errorf(kerr.KafkaStorageError, "a log of the partition is being created")
	errMoveInDoubt  = protocol.Errorf(kerr.KafkaStorageError, "the partition's log was being moved to or from a directory that cannot be used")
)

func (m *Manager) newLog(d *logDir, tp TopicPartition, cfg LogConfig) *Log {
	l := &Log{
		env: env{
			fs: m.retryingFS, files: m.files, cache: m.cache, indexes: m.indexes, log: m.opts.Log, now: m.opts.Now, inflater: m.inflater, stopped: &m.background.stopped,
			thresholds:         m.opts.thresholds,
			nudge:              m.background.nudge,
			remove:             func(name string, at time.Time) { m.removeLater(d, name, at) },
			lowerCheckpoints:   d.lower,
			checkpointRecovery: func() error { return m.checkpoint(d, format.RecoveryPointFile) },
			strayName:          func() string { return m.strayName(d, tp) },
			strayMade:          func(stray string) { m.noteStray(d, path.Base(stray)) },

			volatile:              m.volatile,
			producerExpirationMs:  &m.producerExpirationMs,
			openFilesBlockRenames: m.opts.openFilesBlockRenames,
			producerGate:          m.opts.ProducerGate,
		},
		tp: tp, dir: d, path: path.Join(d.path, tp.String()), producers: producers.New(), lowestTruncation: math.MaxInt64,
	}
	l.id.Store(&TopicID{})
	l.cfg.Store(&cfg)
	l.firstUnstable.Store(-1)
	l.cleaned.Store(-1)
	l.notes.Store(&cleaner.Notes{})
	return l
}

// readID reads partition.metadata. A file that is missing or torn leaves the id unknown; CreateLogIn then sets it.
// A file that cannot be read is an error: the log would be taken for a stray one.
func (l *Log) readID() error {
	name := path.Join(l.path, format.PartitionMetaFile)
	data, err := format.ReadFile(l.fs, name, format.SmallFileLimit)
	// A power cut leaves the file of a new log empty, or with zeros. That counts as a missing file.
	if err == nil && len(bytes.TrimLeft(data, "\x00")) > 0 {
		var id TopicID
		if id, err = format.ParsePartitionMeta(name, data); err == nil {
			l.id.Store(&id)
		}
	}
	var corrupt *CorruptError
	if errors.As(err, &corrupt) {
		l.log.Warn().Err(err).Str("log", l.tp.String()).Msg("cannot read the topic id")
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("topic id of %s: %w", l.tp, err)
	}
	return nil
}

// LostID says that the start found no topic id although the log had been flushed. A crash cannot cause that.
func (l *Log) LostID() bool { return l.lostID }

// CreateLogIn makes the log of a partition in a log directory. A log that exists, in whatever directory, gets cfg and
// is returned; if it has another topic id, the error is kerr.InconsistentTopicID. While the
// directory hangs, so does this; logs in other directories can be made meanwhile, but none of the same name.
func (m *Manager) CreateLogIn(dir string, tp TopicPartition, id TopicID, cfg LogConfig) (*Log, error) {
	d := m.dirAt(dir)
	if l := m.Log(tp); l != nil {
		d = l.dir
	}
	if d == nil {
		return nil, m.DirErr(dir)
	}
	return m.createIn(d, tp, id, cfg)
}

func (m *Manager) createIn(d *logDir, tp TopicPartition, id TopicID, cfg LogConfig) (*Log, error) {
	l, err := m.addLog(d, tp, id, cfg, func() (*Log, error) { return m.makeLog(d, tp, id, cfg) })
	if err == nil && l.LogEndOffset() == 0 && m.SetAside(tp, id) != "" {
		l.besideStray.Store(true)
		d.hasLogsBesideStrays.Store(true)
	}
	return l, err
}

// addLog takes the log into service that open returns, unless the partition has a log already.
func (m *Manager) addLog(d *logDir, tp TopicPartition, id TopicID, cfg LogConfig, open func() (*Log, error)) (*Log, error) {
	d.changeMu.Lock()
	defer d.changeMu.Unlock()
	l, err := m.reserve(d, tp)
	switch {
	case err != nil:
		return nil, err
	case l != nil:
		return l, l.adopt(id, cfg)
	}
	defer d.setInstalling(nil) // after the log is in m.logs, so that no checkpoint lacks it
	if err = m.awaitFreedName(d, tp); err == nil {
		err = m.giveUpUnmounted(d, tp)
	}
	if err == nil {
		err = m.forget(d, tp, id)
	}
	if err == nil {
		l, err = open()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.changing, tp)
	if err != nil {
		d.logs--
		return nil, err
	}
	m.logs[tp] = l
	delete(m.preferred, tp) // it was heeded
	return l, nil
}

// reserve returns the log of a partition that is there already, or else takes its name, and a place in the directory, for
// one that is being made. Under changeMu of the directory.
func (m *Manager) reserve(d *logDir, tp TopicPartition) (*Log, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return nil, logdir.ErrClosed
	}
	if l := m.logs[tp]; l != nil {
		return l, nil
	}
	if err := m.changing[tp]; err != nil {
		return nil, err
	}
	if err := d.err(); err != nil {
		return nil, err
	}
	m.changing[tp] = errBeingCreated
	d.logs++
	return nil, nil //nolint:nilnil // no log, and nothing in the way of one
}

func (m *Manager) makeLog(d *logDir, tp TopicPartition, id TopicID, cfg LogConfig) (*Log, error) {
	if l, err := m.takeOffer(d, tp, id, cfg); l != nil || err != nil {
		return l, err
	}
	l := m.newLog(d, tp, cfg)
	found, err := d.occupantOf(m.files, l.path)
	if err != nil {
		return nil, err
	}
	if found == logWithRecords {
		if l, err := m.takeUnloaded(d, tp, id, cfg); l != nil || err != nil {
			return l, err
		}
	}
	if err := l.create(id); err != nil {
		// What was made of it holds no record: a later attempt, or the next start, goes on from there.
		return nil, d.failOpen(err)
	}
	l.madeAs = d.logsMade.Add(1)
	return l, nil
}

// create makes the log's directory and its first segment. Nothing is synced: the first flush does that, and until then
// there is nothing to lose. It waits for no file descriptor, because the elections of other logs would wait behind it.
func (l *Log) create(id TopicID) error {
	if err := l.fs.MkdirAll(l.path); err != nil {
		return err
	}
	l.parentUnsynced = true
	if err := l.writeID(l.files, id); err != nil {
		return err
	}
	l.jitterMs = rollJitter(l.cfg.Load())
	if err := l.startAt(0); err != nil {
		return err
	}
	l.active.unload() // as after a start: only what is used holds a file descriptor
	return nil
}

func (l *Log) writeID(fsys vfs.FS, id TopicID) error {
	if id == (TopicID{}) {
		return nil
	}
	f, err := fsys.Create(path.Join(l.path, format.PartitionMetaFile))
	if err != nil {
		return err
	}
	if err := vfs.WriteFull(f, format.EncodePartitionMeta(id), 0); err != nil {
		f.Close()
		return err
	}
	l.id.Store(&id)
	l.dirUnsynced, l.idUnsynced = true, true
	return f.Close()
}

// syncID makes the topic id durable. It writes the id again, because an fsync that failed in an earlier process may have left the id
// in the page cache only (recover_rewrite.go).
func (l *Log) syncID() error {
	f, err := l.fs.Open(path.Join(l.path, format.PartitionMetaFile))
	if err != nil {
		return err
	}
	text := format.EncodePartitionMeta(l.ID())
	if err = vfs.WriteFull(f, text, 0); err == nil {
		err = f.Truncate(int64(len(text)))
	}
	if err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// adopt gives an existing log its configuration and, if that was not known, its topic id.
func (l *Log) adopt(id TopicID, cfg LogConfig) error {
	if err := l.dir.err(); err != nil {
		return err
	}
	switch known := l.ID(); {
	case id == (TopicID{}), known == id:
	case known == (TopicID{}):
		l.housekeepingMu.Lock()
		err := l.writeID(l.fs, id)
		l.housekeepingMu.Unlock()
		if err != nil {
			return l.dir.fail(err)
		}
	default:
		return protocol.Errorf(kerr.InconsistentTopicID, "log %s has topic id %s, not %s", l.tp, known, id)
	}
	l.SetConfig(cfg)
	return nil
}

// DeleteLog takes a log out of service at once and frees its disk space after file.delete.delay.ms. Slices that were
// read before stay good. A log that is not there is no error. DeleteLog does not wait for background work on the log, such as
// a slow fsync. Until that work has ended, no log of the same name can be created.
func (m *Manager) DeleteLog(tp TopicPartition) error {
	return m.takeOut(tp, format.DeleteDirSuffix, func(l *Log, to string) error {
		m.removeLater(l.dir, to, m.opts.Now().Add(time.Duration(l.Config().FileDeleteDelayMs)*time.Millisecond))
		return nil
	})
}

// takeOut takes a log out of service, gives its directory a name that later starts do not take for a log's, and calls renamed.
// That call is left out if there is no log, or if its directory cannot be renamed because the log directory is offline.
//
// Whoever works on the log uses its path, so the rename has to wait for that work. If that work is slow, the rest happens in the
// background. A crash before the rename leaves the log as if the broker had been down during the deletion.
func (m *Manager) takeOut(tp TopicPartition, suffix string, renamed func(l *Log, to string) error) error {
	l := m.Log(tp)
	if l == nil {
		return nil
	}
	l.dir.changeMu.Lock()
	defer l.dir.changeMu.Unlock()
	seq, err := m.release(l)
	if seq == 0 {
		return err
	}
	l.removed.Store(true)
	shut := make(chan struct{})
	go func() {
		l.shut()
		close(shut)
	}()
	finish := func() error {
		<-shut
		err := m.renameOut(l, suffix, seq, renamed)
		if !errors.Is(err, errRenameBlocked) {
			m.freeName(tp)
		}
		return err
	}
	defer l.dir.watch.Begin(diskwatch.Closing).End()
	if l.dir.watch.Await(diskwatch.Closing, shut) {
		if err := finish(); !errors.Is(err, errRenameBlocked) {
			return err
		}
	}
	m.takingOut.Go(func() {
		if err := m.retryBlockedRename(tp, finish); err != nil {
			m.opts.Log.Error().Err(err).Stringer("log", tp).Msg("cannot delete a log or set it aside")
		}
	})
	return nil
}

// renameOut is the step of takeOut that follows the closing of the log's files.
func (m *Manager) renameOut(l *Log, suffix string, seq int64, renamed func(l *Log, to string) error) error {
	if suffix == format.StrayDirSuffix && l.dir.err() == nil {
		l.dir.warnOfUnsavedOffsets(l.log, l.tp, l.offsetsToSave().writeToStray(l.files, l.path))
	}
	if l.dir.err() != nil {
		return nil //nolint:nilerr // nothing may be changed there; the next start finds a log that nobody knows
	}
	to := m.outName(l, suffix, seq)
	if err := m.opts.FS.Rename(l.path, to); err != nil {
		if l.openFilesBlockRenames && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("%w: %w", errRenameBlocked, err)
		}
		return l.dir.fail(err)
	}
	m.noteFreedName(l.dir, l.tp)
	return renamed(l, to)
}

// freeName ends what release began.
func (m *Manager) freeName(tp TopicPartition) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.changing, tp)
}

// release takes a log from those that are there, but keeps its name until its directory has another one. It returns a
// number that no other deletion has, 0 if the log is not there any more. Under changeMu of the directory.
func (m *Manager) release(l *Log) (seq int64, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.closed {
		return 0, logdir.ErrClosed
	}
	if m.logs[l.tp] != l {
		return 0, nil
	}
	delete(m.logs, l.tp)
	l.dir.logs--
	m.changing[l.tp] = ErrBeingDeleted
	m.deleteID++
	return m.deleteID, nil
}

// outName is the name of the directory of a log that is taken out of service. As Kafka's: topic-partition.uuid-delete,
// shortened to what a file name may have. seq is a number that no other has.
func (m *Manager) outName(l *Log, suffix string, seq int64) string {
	base := l.tp.String()
	unique := fmt.Sprintf(".%016x%016x%s", m.opts.Now().UnixNano(), seq, suffix)
	if len(base)+len(unique) > 255 {
		base = base[:255-len(unique)]
	}
	return path.Join(l.dir.path, base+unique)
}

// shut makes the log unusable and closes its files. Whoever works in its directory has ended when it returns, and nobody
// begins any more.
func (l *Log) shut() {
	l.housekeepingMu.Lock()
	defer l.housekeepingMu.Unlock()
	l.spareMu.Lock()
	defer l.spareMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shutLocked()
}

// shutLocked is shut for who has housekeepingMu, spareMu and mu.
func (l *Log) shutLocked() {
	l.closed = true
	l.closeActive()
	if l.spare != nil {
		l.spare.file.Close()
		l.spare = nil
	}
	for _, s := range *l.segs.Load() {
		s.retire()
	}
}
