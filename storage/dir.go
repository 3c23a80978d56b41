package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/journal"
	"github.com/gregor-broker/gregor/storage/logdir"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// logDir is one of log.dirs. It goes offline with the first failed write, fsync or rename in it, for the life of the
// process: after such an error nobody knows what the disk holds, and trying again can succeed with data lost (the kernel
// drops dirty pages after a failed fsync). A lack of space is no such failure; see package space.
type logDir struct {
	watch  *diskwatch.Watch
	fs     vfs.FS
	path   string
	id     TopicID
	props  logdir.Properties // as they are in meta.properties; version -1: there is none
	lock   io.Closer
	onFail func(dir string, err error)

	space *space.Dir
	// usage is the last response of the disk to Manager.Dirs.
	usage   atomic.Pointer[volumeUsage]
	failure atomic.Pointer[storageError]

	// clean says whether the marker was there at start; epoch is the broker epoch in it, beside the ids of the directories
	// that were shut down together.
	clean  bool
	epoch  int64
	beside []string
	digest format.Digest // of their logs
	// deleted names the logs that the start found deleted or set aside. After a crash the checkpoints may still have them.
	deleted map[string]bool
	// unmounted are the partitions whose links led to no log at the start (unmounted.go). Guarded by Manager.mu.
	unmounted map[TopicPartition]bool
	// wasInUse says that a broker has started with the directory before. A directory that was only formatted is new.
	wasInUse bool

	stamp      *logdir.StampFile
	startNotes *logdir.StartNotes
	journal    *journal.Journal
	syncer     *syncer
	// writingBack has a token while a piece of a segment is written back (writeback.go).
	writingBack chan struct{}

	ckptMu sync.Mutex
	// Offsets in the checkpoint files as written last. Guarded by ckptMu.
	written map[string]map[TopicPartition]int64
	// incoming are logs that a Move is about to put here: the checkpoints speak of them already. Guarded by ckptMu.
	incoming map[TopicPartition]*Log
	// installing is the draft that is about to become a log: the checkpoint has its log start already. Guarded by ckptMu.
	installing *Draft

	// changeMu lets one log at a time be made in the directory or taken out of service. It is held over what the disk does
	// for that, so that a directory that hangs holds up no other.
	changeMu sync.Mutex

	// logsMade counts the logs that this process has made here. The names of the first logsNamed of them are durable.
	logsMade, logsNamed atomic.Int64
	// logsSeen is logsMade at the last call of syncNewLogs, and logsPrepared when that last had work. Both belong to that task.
	logsSeen, logsPrepared int64

	logs int // in Manager.logs or being made. Guarded by Manager.mu
	// freed are the logs that were taken out since the last sync of their renames began, or nil. Guarded by Manager.mu.
	freed *freedNames

	strayCount strayCount
	// hasLogsBesideStrays says that syncLogsBesideStrays has work.
	hasLogsBesideStrays atomic.Bool
}

func (d *logDir) err() error {
	if e := d.failure.Load(); e != nil {
		return e
	}
	return nil
}

// fail takes the directory offline and returns the error that clients get. Only the first failure is told, on a goroutine
// of its own, because the caller may hold locks.
func (d *logDir) fail(err error) error {
	if e := (*storageError)(nil); errors.As(err, &e) {
		return err
	}
	if d.failure.CompareAndSwap(nil, &storageError{d.path, err}) && d.onFail != nil {
		go d.onFail(d.path, err)
	}
	return d.failure.Load()
}

// failOpen is fail for an error of work that can be done again: running out of descriptors or of space fails the request, not
// the directory.
func (d *logDir) failOpen(err error) error {
	if space.Lacking(err) {
		return fmt.Errorf("%w (%w)", d.space.FullError(), err)
	}
	if vfs.TooManyOpen(err) {
		// The cause stays, so that a caller such as the cleaner does not take the error for one of the disk.
		return fmt.Errorf("%w (%w)", protocol.Errorf(kerr.KafkaStorageError, "no file descriptor is free"), err)
	}
	return d.fail(err)
}

func (m *Manager) newDir(name string, room *space.Dir) *logDir {
	d := &logDir{
		fs: m.opts.FS, path: name, space: room, onFail: m.opts.OnDirFailure, epoch: -1, written: map[string]map[TopicPartition]int64{},
		watch: diskwatch.New(), writingBack: make(chan struct{}, 1),
	}
	d.stamp, d.startNotes = logdir.NewStampFile(d.opened()), logdir.NewStartNotes(d.opened(), m.files)
	d.journal = journal.New(journal.Options{
		Dir: d.opened(), Files: m.files, Space: room, Stopped: &m.background.stopped,
		FileBytes: m.opts.thresholds.journalFileBytes, LongestTail: m.opts.thresholds.journaledTail,
		Checkpoint: func() error { return m.checkpoint(d, format.RecoveryPointFile) },
	})
	d.syncer = newSyncer(d)
	return d
}

// openDir locks a directory and reads its meta.properties; dir_ids.go writes it. The clean-shutdown marker is read and
// removed, and the removal made durable, before anything is written: a marker that came back after a crash would have damage
// trusted.
func (m *Manager) openDir(name string, room *space.Dir) (*logDir, error) {
	d := m.newDir(name, room)
	d.lock = m.opts.Locks[name]
	delete(m.opts.Locks, name)
	if err := d.open(&m.opts); err != nil {
		if d.lock != nil {
			d.lock.Close()
		}
		return nil, err
	}
	return d, nil
}

func (d *logDir) open(o *Options) (err error) {
	if err := logdir.Make(d.fs, d.path); err != nil {
		return err
	}
	if d.lock == nil {
		if d.lock, err = d.fs.Lock(path.Join(d.path, format.LockFile)); err != nil {
			return err
		}
	}
	d.space.FindReserve()
	if err := d.identify(o); err != nil {
		return err
	}
	if err := d.stamp.Read(); err != nil {
		return err
	}
	return d.takeMarker()
}

// identify checks meta.properties against the broker, and decides what it is to say.
func (d *logDir) identify(o *Options) error {
	name := path.Join(d.path, format.MetaPropertiesFile)
	p, _, err := logdir.ReadProperties(d.fs, d.path)
	var corrupt *CorruptError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.props.Version = -1 // to be written
	case errors.As(err, &corrupt) && slices.Contains(o.Mend, d.path):
		d.props.Version = -1
	case format.IsLaterFormat(err): // CheckFormats could not read the file
		return &fatalError{err}
	case err != nil:
		return err
	case p.NodeID >= 0 && p.NodeID != o.NodeID:
		return &fatalError{fmt.Errorf("%s: the directory belongs to node %d, this is node %d", name, p.NodeID, o.NodeID)}
	case p.ClusterID != "" && o.ClusterID != "" && p.ClusterID != o.ClusterID:
		return &fatalError{fmt.Errorf("%s: the directory belongs to cluster %s, this is %s", name, p.ClusterID, o.ClusterID)}
	default:
		d.props, d.id, d.wasInUse = p, p.ID, p.Marked
	}
	if d.id == (TopicID{}) {
		d.id, err = logdir.NewID()
	}
	return err
}

func (d *logDir) takeMarker() error {
	name := path.Join(d.path, format.CleanShutdownFile)
	data, err := format.ReadFile(d.fs, name, format.SmallFileLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	marker, clean := format.ParseCleanShutdown(data)
	d.epoch, d.clean, d.beside, d.digest = marker.BrokerEpoch, clean, marker.Directories, marker.Digest
	if err := d.fs.Remove(name); err != nil {
		return err
	}
	return d.fs.SyncDir(d.path)
}

// writeCheckpoint writes one of the offset checkpoints if it differs from what was written last. The offsets are gathered
// under the same lock as lower takes, so that no old offset overwrites a lowered one.
func (d *logDir) writeCheckpoint(file string, gather func() map[TopicPartition]int64) error {
	if err := d.err(); err != nil {
		return err
	}
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	return d.writeCheckpointLocked(file, gather())
}

func (d *logDir) writeCheckpointLocked(file string, offsets map[TopicPartition]int64) error {
	if old, ok := d.written[file]; ok && maps.Equal(old, offsets) {
		return nil
	}
	if file == format.LogStartFile {
		if err := d.startNotes.Sync(); err != nil {
			return err
		}
	}
	if err := vfs.WriteFileAtomic(d.fs, path.Join(d.path, file), format.EncodeOffsets(offsets)); err != nil {
		return d.failOpen(err) // not in written: the next checkpoint tries again
	}
	d.written[file] = offsets
	return nil
}

// hasCheckpointed reports whether a checkpoint file has off or a later offset for a log.
func (d *logDir) hasCheckpointed(file string, tp TopicPartition, off int64) bool {
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	return d.written[file][tp] >= off
}

// lower makes sure that neither a checkpoint nor the journal says more of a log than off, now and durably. After an error the log is unchanged.
func (d *logDir) lower(l *Log, off int64) error {
	if err := l.lowerSavedOffsets(off); err != nil {
		return err
	}
	if err := l.unsyncFrom(off); err != nil {
		return err
	}
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	for _, file := range []string{format.RecoveryPointFile, format.LogStartFile, format.CleanerFile} {
		if old, ok := d.written[file][l.tp]; !ok || old <= off {
			continue
		}
		offsets := maps.Clone(d.written[file])
		offsets[l.tp] = off
		if err := d.writeCheckpointLocked(file, offsets); err != nil {
			return err
		}
	}
	if err := d.startNotes.Lower(l.noteKey(), off); err != nil {
		return err
	}
	l.recoveryPoint.Store(min(l.recoveryPoint.Load(), off))
	l.start.Store(min(l.start.Load(), off))
	l.syncedStart.Store(0)
	l.cleaned.Store(min(l.cleaned.Load(), off))
	l.truncations++
	l.lowestTruncation = min(l.lowestTruncation, off)
	return nil
}

// forget makes sure that a new log inherits no offset and no record from an old one of its name. One write leaves out all logs that
// were deleted, so the other partitions of a topic that is created again need none.
func (m *Manager) forget(d *logDir, tp TopicPartition, id TopicID) error {
	key := format.LogID{Topic: id, Partition: tp.Partition}
	if err := d.syncer.truncate(key, 0); err != nil {
		return err
	}
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	if err := d.startNotes.Lower(key, 0); err != nil {
		return err
	}
	for _, file := range []string{format.RecoveryPointFile, format.LogStartFile, format.HighWatermarkFile, format.CleanerFile} {
		if d.written[file][tp] == 0 {
			continue // true of a new log as well
		}
		offsets := m.offsetsOf(d, file)
		delete(offsets, tp)
		if err := d.writeCheckpointLocked(file, offsets); err != nil {
			return err
		}
	}
	return nil
}

func (d *logDir) opened() logdir.Dir {
	return logdir.Dir{Path: d.path, FS: d.fs, Err: d.err, Fail: d.failOpen}
}

type volumeUsage struct {
	total, usable int64
	err           error
}

func (d *logDir) askUsage() (u volumeUsage) {
	u.total, u.usable, u.err = d.fs.Usage(d.path)
	return u
}

// storageError is what a client gets for an error of the disk.
type storageError struct {
	dir   string
	cause error
}

func (e *storageError) Error() string {
	return fmt.Sprintf("log directory %s is offline: %v", e.dir, e.cause)
}

func (e *storageError) Unwrap() []error { return []error{kerr.KafkaStorageError, e.cause} }

const probeFile = ".probe"

// Probe writes and syncs a small file in a log directory, and removes it. The caller learns from the duration whether the
// disk responds. An error does not take the directory offline, because no record depends on the file.
func (m *Manager) Probe(dir string) error {
	d := m.dirAt(dir)
	if d == nil {
		return protocol.Errorf(kerr.LogDirNotFound, "%s is not among the log directories", dir)
	}
	if err := d.err(); err != nil {
		return err
	}
	name := path.Join(d.path, probeFile)
	f, err := d.fs.Create(name)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt([]byte("probe\n"), 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close(), d.fs.Remove(name))
}

// Watch is for gregor's own packages. It returns the watch that knows whether a log directory hangs, or nil for an unknown directory.
func (m *Manager) Watch(dir string) *diskwatch.Watch {
	if d := m.dirAt(dir); d != nil {
		return d.watch
	}
	return nil
}
