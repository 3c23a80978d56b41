package storage

import (
	"fmt"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/protocol"
)

// The rename of takeOut must be durable before another log directory gets a log of the same name. A power cut would otherwise bring the
// old log back beside the new one. In the same directory, the new log's first flush makes the rename durable.

// freedNames are the logs of one log directory whose renames wait for the same fsync.
type freedNames struct {
	dir    *logDir
	logs   []TopicPartition // under Manager.mu until claim, and fixed after it
	synced chan struct{}
}

func (m *Manager) noteFreedName(d *logDir, tp TopicPartition) {
	if len(m.dirs) == 1 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if d.freed == nil {
		d.freed = &freedNames{dir: d, synced: make(chan struct{})}
	}
	d.freed.logs = append(d.freed.logs, tp)
	m.freed[tp] = d.freed
}

// claim says whether the caller is the first to ask, and so has to call syncRenames. Under Manager.mu.
func (f *freedNames) claim() bool {
	if f == nil || f.dir.freed != f {
		return false
	}
	f.dir.freed = nil
	return true
}

func (m *Manager) syncRenames(f *freedNames) {
	defer close(f.synced)
	defer f.dir.watch.Begin(diskwatch.RenameSync).End()
	_ = f.dir.syncNames() // after an error, the next start chooses between the two logs, as for any directory that was offline
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, tp := range f.logs {
		if m.freed[tp] == f {
			delete(m.freed, tp)
		}
	}
}

// syncFreedNames is the periodic task that lets the Manager forget freed names.
func (m *Manager) syncFreedNames(d *logDir, _ time.Time) {
	m.mu.Lock()
	f := d.freed
	claimed := f.claim()
	m.mu.Unlock()
	if claimed {
		m.syncRenames(f)
	}
}

// awaitFreedName comes before d gets a log. It fails with os.ErrDeadlineExceeded if the other directory is slow, which must not hold up d.
// Under changeMu of d.
func (m *Manager) awaitFreedName(d *logDir, tp TopicPartition) error {
	m.mu.Lock()
	f := m.freed[tp]
	if f == nil || f.dir == d {
		m.mu.Unlock()
		return nil
	}
	if f.claim() {
		m.takingOut.Go(func() { m.syncRenames(f) })
	}
	m.mu.Unlock()
	if !f.dir.watch.Await(diskwatch.RenameSync, f.synced) {
		return fmt.Errorf("%w (%w)", protocol.Errorf(kerr.KafkaStorageError, "a log %s is still being deleted in %s", tp, f.dir.path), os.ErrDeadlineExceeded)
	}
	return nil
}
