package storage

import (
	"cmp"
	"context"
	"errors"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/internal/overlap"
	"github.com/gregor-broker/gregor/internal/pace"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/cleaner"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/index"
	"github.com/gregor-broker/gregor/storage/inflate"
	"github.com/gregor-broker/gregor/storage/space"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Manager owns the log directories of a broker and every log in them.
type Manager struct {
	stamper writeStamper

	opts        Options
	files       vfs.FS // as it was given, with bounds; Options.FS has more patience
	retryingFS  *vfs.Patient
	volatile    bool // see env.volatile
	dirs        []*logDir
	cache       *segmentCache
	indexes     *index.Env
	inflater    *inflate.Inflater
	brokerEpoch atomic.Int64
	// producerExpirationMs is producer.id.expiration.ms.
	producerExpirationMs atomic.Int64
	spaceLimits          atomic.Pointer[SpaceLimits]
	started              atomic.Bool
	background           background
	cleaner              *cleaner.Cleaner
	movePace             *pace.Pacer
	movedBytes           atomic.Int64
	// shortened: a log that Open loaded ends below the high watermark that was checkpointed.
	shortened atomic.Bool
	// missing counts the log directories that the node had and that are not there.
	missing atomic.Int32

	// offers has a *Draft for each offerKey; see Draft.Offer.
	offers sync.Map
	// leftDrafts has the *logDir for the path of each draft that the start has found, until that is resumed or removed.
	leftDrafts sync.Map

	mu   sync.RWMutex
	logs map[TopicPartition]*Log
	// changing has the logs that are being created or taken out of service. A directory of their name may exist, so the creation of
	// another log of that name fails with the error given here, in every log directory.
	changing map[TopicPartition]error
	// freed are the logs that were taken out of service, until that is durable (freednames.go).
	freed    map[TopicPartition]*freedNames
	closed   bool
	deleteID int64 // makes names of directories unique

	// takingOut counts what takeOut has left to the background. It grows under a directory's changeMu.
	takingOut sync.WaitGroup
	moves     map[TopicPartition]*Move
	// preferred are the directories for logs that are not there yet; see Prefer.
	preferred map[TopicPartition]string
	// leftovers are directories of copies that the process before did not complete.
	leftovers map[TopicPartition][]string
	// strays are the whole logs among the strays of all directories.
	strays map[TopicPartition][]strayLog
}

// Open locks the directories, reads or writes meta.properties, loads every log, and recovers those of a directory that
// was not shut down cleanly. It starts no goroutine that outlives it: see Start. A directory that cannot be used is offline
// from the start; if none can be used that is an error.
func Open(opts Options) (*Manager, error) {
	opts.setDefaults()
	m := &Manager{
		opts: opts, logs: map[TopicPartition]*Log{}, changing: map[TopicPartition]error{}, inflater: inflate.New(opts.MemoryLimit),
		freed: map[TopicPartition]*freedNames{},
		moves: map[TopicPartition]*Move{}, preferred: map[TopicPartition]string{}, leftovers: map[TopicPartition][]string{},
		strays: map[TopicPartition][]strayLog{},
	}
	_, m.volatile = opts.FS.(vfs.Volatile)
	m.SetSpaceLimits(opts.Space)
	var spaces []*space.Dir
	for _, dir := range opts.Dirs {
		spaces = append(spaces, space.NewDir(dir, space.Options{
			FS: opts.FS, NodeID: opts.NodeID, Limits: &m.spaceLimits, Running: &m.started, Log: opts.Log, Now: opts.Now,
		}))
	}
	m.files = vfs.Bounded(space.WatchFS(opts.FS, spaces), opts.Dirs)
	m.retryingFS = vfs.NewPatient(m.files)
	m.opts.FS = m.retryingFS
	m.movePace = newDiskPacer()
	m.cache = &segmentCache{maxOpen: openSegments(vfs.MaxOpen())}
	m.indexes = &index.Env{FS: m.retryingFS, Files: m.files, KeptEntries: opts.thresholds.keptEntries, BlockEntries: opts.thresholds.blockEntries}
	m.brokerEpoch.Store(opts.BrokerEpoch)
	m.producerExpirationMs.Store(opts.ProducerIDExpirationMs)
	m.background.init()
	if len(opts.Dirs) == 0 {
		return nil, errors.New("storage: no log directory")
	}
	if err := m.openDirs(spaces); err != nil {
		m.unlock()
		for _, lock := range opts.Locks {
			lock.Close()
		}
		return nil, err
	}
	for _, d := range m.dirs {
		m.watchSpace(d, opts.Now())
	}
	m.cleaner = m.newCleaner()
	m.keepPreviousReleaseOutOfAll()
	m.scheduleTasks(opts.Now())
	m.noteMissing()
	m.compareDigest()
	if opts.BrokerEpoch == 0 {
		// A stop before this process is granted an epoch proves what the stop before it proved.
		m.brokerEpoch.Store(max(m.PreviousBrokerEpoch(), 0))
	}
	return m, nil
}

func (m *Manager) unlock() {
	m.retryingFS.Close()
	for _, d := range m.dirs {
		d.startNotes.Close()
		d.journal.Close()
		if d.lock != nil {
			d.lock.Close()
		}
	}
}

// parallel calls f for up to n logs at a time. It stops at the first error, and returns it.
func parallel(n int, logs []*Log, f func(*Log) error) error {
	return overlap.UntilError(context.Background(), n, logs, func(_ context.Context, l *Log) error { return f(l) })
}

// SetBrokerEpoch says which epoch the clean-shutdown marker shall carry.
func (m *Manager) SetBrokerEpoch(epoch int64) { m.brokerEpoch.Store(epoch) }

// PreviousBrokerEpoch is the epoch in the clean-shutdown markers found by Open, or -1 if any directory was not shut down
// cleanly, one that was is not among the usable ones any more, or any log ends below its last known high watermark or is
// not there, marker or not: a replica that lost committed records must not be taken for complete.
func (m *Manager) PreviousBrokerEpoch() int64 {
	epoch := int64(-1)
	if m.shortened.Load() || m.DirsMissing() {
		return -1
	}
	here := make([]string, 0, len(m.dirs))
	for _, d := range m.dirs {
		here = append(here, d.id.String())
	}
	for i, d := range m.dirs {
		missing := slices.ContainsFunc(d.beside, func(id string) bool { return !slices.Contains(here, id) })
		if !d.clean || missing || i > 0 && d.epoch != epoch {
			return -1
		}
		epoch = d.epoch
	}
	return epoch
}

// LostRecords says whether Open found less than the broker is known to have had. A crash alone is no sign of that.
func (m *Manager) LostRecords() bool { return m.shortened.Load() }

// all returns all logs in any order.
func (m *Manager) all() []*Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	logs := make([]*Log, 0, len(m.logs))
	for _, l := range m.logs {
		logs = append(logs, l)
	}
	return logs
}

// Logs returns all logs, sorted by topic and partition.
func (m *Manager) Logs() []*Log {
	logs := m.all()
	slices.SortFunc(logs, func(a, b *Log) int {
		if c := cmp.Compare(a.tp.Topic, b.tp.Topic); c != 0 {
			return c
		}
		return int(a.tp.Partition) - int(b.tp.Partition)
	})
	return logs
}

// Log returns the log of a partition, or nil.
func (m *Manager) Log(tp TopicPartition) *Log {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.logs[tp]
}

// Dirs describes the log directories. It asks the disks how full they are. For a disk that hangs, it has the last response.
func (m *Manager) Dirs() []DirInfo {
	out := make([]DirInfo, 0, len(m.dirs))
	for _, d := range m.dirs {
		info := DirInfo{Path: d.path, ID: d.id, Err: d.err(), TotalBytes: -1, UsableBytes: -1, Strays: d.strayCount.usage(), Space: m.Space(d.path)}
		if info.Err == nil {
			d.watch.Try(diskwatch.Usage, func(*diskwatch.Call) { d.usage.Store(new(d.askUsage())) })
			if u := d.usage.Load(); u != nil && u.err == nil {
				info.TotalBytes, info.UsableBytes = u.total, u.usable
			}
		}
		out = append(out, info)
	}
	return out
}

// DirPaths are the log directories in their order, those that are offline among them.
func (m *Manager) DirPaths() []string {
	out := make([]string, len(m.dirs))
	for i, d := range m.dirs {
		out[i] = d.path
	}
	return out
}

// DirErr is not nil if a log directory is offline. It asks no disk, so that one that hangs does not hold it up.
func (m *Manager) DirErr(dir string) error {
	if d := m.dirAt(dir); d != nil {
		return d.err()
	}
	return protocol.Errorf(kerr.LogDirNotFound, "%s is not among the log directories", dir)
}

func (m *Manager) dirAt(dir string) *logDir {
	for _, d := range m.dirs {
		if d.path == dir {
			return d
		}
	}
	return nil
}

// FoldsNames says whether a log directory is in a file system that takes names for the same that differ only in case.
func (m *Manager) FoldsNames() bool {
	return slices.ContainsFunc(m.dirs, func(d *logDir) bool {
		_, err := d.fs.Stat(path.Join(d.path, strings.ToUpper(format.MetaPropertiesFile)))
		return err == nil
	})
}

// newDiskPacer bounds the average over a second of the bytes that background work reads or writes.
func newDiskPacer() *pace.Pacer {
	return pace.New(pace.Options{Allowance: time.Second, ForgetIdle: true})
}
