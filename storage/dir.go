package storage

import (
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// logDir is one of log.dirs. It goes offline with the first failed write, fsync or rename in it, for the life of the
// process: after such an error nobody knows what the disk holds, and trying again can succeed with data lost (the kernel
// drops dirty pages after a failed fsync). A lack of space is no such failure; see space.go.
type logDir struct {
	watch  *diskwatch.Watch
	fs     vfs.FS
	path   string
	id     TopicID
	props  properties // as they are in meta.properties; version -1: there is none
	lock   io.Closer
	onFail func(dir string, err error)

	space *dirSpace
	// usage is the last response of the disk to Manager.Dirs.
	usage   atomic.Pointer[volumeUsage]
	failure atomic.Pointer[storageError]

	// clean says whether the marker was there at start; epoch is the broker epoch in it, beside the ids of the directories
	// that were shut down together.
	clean  bool
	epoch  int64
	beside []string
	digest digest // of their logs
	// deleted names the logs that the start found deleted or set aside. After a crash the checkpoints may still have them.
	deleted map[string]bool
	// unmounted are the partitions whose links led to no log at the start (unmounted.go). Guarded by Manager.mu.
	unmounted map[TopicPartition]bool
	// wasInUse says that a broker has started with the directory before. A directory that was only formatted is new.
	wasInUse bool

	stamp      *dirStamp
	startNotes *startNotes
	journal    *journal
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
	if lacksSpace(err) {
		return fmt.Errorf("%w (%w)", d.space.fullError(), err)
	}
	if vfs.TooManyOpen(err) {
		// The cause stays, so that a caller such as the cleaner does not take the error for one of the disk.
		return fmt.Errorf("%w (%w)", protocol.Errorf(kerr.KafkaStorageError, "no file descriptor is free"), err)
	}
	return d.fail(err)
}

func (m *Manager) newDir(name string, room *dirSpace) *logDir {
	d := &logDir{
		fs: m.opts.FS, path: name, space: room, onFail: m.opts.OnDirFailure, epoch: -1, written: map[string]map[TopicPartition]int64{},
		watch: diskwatch.New(), writingBack: make(chan struct{}, 1),
	}
	d.stamp, d.startNotes = newStampFile(d.opened()), newStartNotes(d.opened(), m.files)
	d.journal = newJournal(journalOptions{
		dir: d.opened(), files: m.files, space: room, stopped: &m.background.stopped,
		fileBytes: m.opts.thresholds.journalFileBytes, longestTail: m.opts.thresholds.journaledTail,
		checkpoint: func() error { return m.checkpoint(d, recoveryPointFile) },
	})
	d.syncer = newSyncer(d)
	return d
}

// openDir locks a directory and reads its meta.properties; dir_ids.go writes it. The clean-shutdown marker is read and
// removed, and the removal made durable, before anything is written: a marker that came back after a crash would have damage
// trusted.
func (m *Manager) openDir(name string, room *dirSpace) (*logDir, error) {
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
	if err := makeLogDir(d.fs, d.path); err != nil {
		return err
	}
	if d.lock == nil {
		if d.lock, err = d.fs.Lock(path.Join(d.path, lockFile)); err != nil {
			return err
		}
	}
	d.space.findReserve()
	if err := d.identify(o); err != nil {
		return err
	}
	if err := d.stamp.read(); err != nil {
		return err
	}
	return d.takeMarker()
}

// makeLogDir makes a log directory and its parents, so that they survive a power cut. That precedes the first write of
// meta.properties, so a formatted directory needs nothing.
func makeLogDir(fsys vfs.FS, dir string) error {
	if _, err := fsys.Stat(path.Join(dir, metaPropertiesFile)); err == nil {
		return nil
	}
	var made []string
	for d := path.Clean(dir); ; d = path.Dir(d) {
		_, err := fsys.Stat(d)
		if err == nil {
			break
		}
		if !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		made = append(made, d)
		if d == path.Dir(d) {
			break
		}
	}
	if len(made) == 0 {
		// Whoever made the directory may not have synced its parent. That may be another file system, which cannot be synced.
		_ = fsys.SyncDir(path.Dir(path.Clean(dir)))
		return nil
	}
	if err := vfs.MakeLogDir(fsys, dir); err != nil {
		return err
	}
	for _, d := range made {
		// A sync needs the permission to read the parent, and making a directory does not.
		if err := fsys.SyncDir(path.Dir(d)); err != nil && !errors.Is(err, fs.ErrPermission) {
			return err
		}
	}
	return nil
}

// identify checks meta.properties against the broker, and decides what it is to say.
func (d *logDir) identify(o *Options) error {
	name := path.Join(d.path, metaPropertiesFile)
	p, _, err := readProperties(d.fs, d.path)
	var corrupt *CorruptError
	switch {
	case errors.Is(err, fs.ErrNotExist):
		d.props.version = -1 // to be written
	case errors.As(err, &corrupt) && slices.Contains(o.Mend, d.path):
		d.props.version = -1
	case isLaterFormat(err): // CheckFormats could not read the file
		return &fatalError{err}
	case err != nil:
		return err
	case p.NodeID >= 0 && p.NodeID != o.NodeID:
		return &fatalError{fmt.Errorf("%s: the directory belongs to node %d, this is node %d", name, p.NodeID, o.NodeID)}
	case p.ClusterID != "" && o.ClusterID != "" && p.ClusterID != o.ClusterID:
		return &fatalError{fmt.Errorf("%s: the directory belongs to cluster %s, this is %s", name, p.ClusterID, o.ClusterID)}
	default:
		d.props, d.id, d.wasInUse = p, p.id, p.marked
	}
	if d.id == (TopicID{}) {
		d.id, err = newDirectoryID()
	}
	return err
}

func newDirectoryID() (id TopicID, err error) {
	if _, err := rand.Read(id[:]); err != nil {
		return id, err
	}
	id[6], id[8] = id[6]&0x0f|0x40, id[8]&0x3f|0x80 // a random UUID
	return id, nil
}

func (d *logDir) takeMarker() error {
	name := path.Join(d.path, cleanShutdownFile)
	data, err := readFile(d.fs, name, smallFileLimit)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	marker, clean := parseCleanShutdown(data)
	d.epoch, d.clean, d.beside, d.digest = marker.BrokerEpoch, clean, marker.Directories, marker.digest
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
	if file == logStartFile {
		if err := d.startNotes.sync(); err != nil {
			return err
		}
	}
	if err := writeFileAtomic(d.fs, path.Join(d.path, file), formatOffsets(offsets)); err != nil {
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
	for _, file := range []string{recoveryPointFile, logStartFile, cleanerFile} {
		if old, ok := d.written[file][l.tp]; !ok || old <= off {
			continue
		}
		offsets := maps.Clone(d.written[file])
		offsets[l.tp] = off
		if err := d.writeCheckpointLocked(file, offsets); err != nil {
			return err
		}
	}
	if err := d.startNotes.lower(l.noteKey(), off); err != nil {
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
	key := noteKey{topic: id, partition: tp.Partition}
	if err := d.syncer.truncate(key, 0); err != nil {
		return err
	}
	d.ckptMu.Lock()
	defer d.ckptMu.Unlock()
	if err := d.startNotes.lower(key, 0); err != nil {
		return err
	}
	for _, file := range []string{recoveryPointFile, logStartFile, highWatermarkFile, cleanerFile} {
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

const (
	deleteDirSuffix = "-delete"
	strayDirSuffix  = "-stray"
	futureDirSuffix = "-future"
	draftDirSuffix  = "-draft"
)

// parseLogDir splits the name of a log's directory. Names of logs on their way out or in are not ok.
func parseLogDir(name string) (TopicPartition, bool) {
	for _, suffix := range []string{deleteDirSuffix, strayDirSuffix, futureDirSuffix} {
		if strings.HasSuffix(name, suffix) {
			return TopicPartition{}, false
		}
	}
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return TopicPartition{}, false
	}
	n, err := strconv.ParseInt(name[i+1:], 10, 32)
	if err != nil || n < 0 || name[i+1:] != strconv.FormatInt(n, 10) {
		return TopicPartition{}, false
	}
	return TopicPartition{Topic: name[:i], Partition: int32(n)}, true
}

// openedDir is a log directory, as the files see it that stay open in it.
type openedDir struct {
	path string
	// fs waits for a free descriptor, and is for what must not be left half done.
	fs vfs.FS
	// err is not nil once the directory is offline.
	err func() error
	// fail takes the directory offline unless an error is a lack of space or of descriptors, and returns the error that clients get.
	fail func(error) error
}

func (d *logDir) opened() openedDir {
	return openedDir{path: d.path, fs: d.fs, err: d.err, fail: d.failOpen}
}

// errClosed rejects work that comes after a shutdown has begun.
var errClosed = protocol.Errorf(kerr.KafkaStorageError, "storage is closed")

type volumeUsage struct {
	total, usable int64
	err           error
}

func (d *logDir) askUsage() (u volumeUsage) {
	u.total, u.usable, u.err = d.fs.Usage(d.path)
	return u
}
