package storage

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/space"
)

// Stamp combines the stamps of the usable log directories. MetadataWrite is the highest of all. BrokerEpoch is the lowest of the
// directories that have been in use, so it also holds for a log that a restored disk lacks. An empty directory that was added to
// log.dirs changes nothing. LogsByStamp has the later epochs that hold for some logs.
func (m *Manager) Stamp() (all Stamp) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var epochs []int64
	for _, d := range m.dirs {
		if d.err() != nil {
			continue
		}
		s := d.stamp.Get()
		all.MetadataWrite = max(all.MetadataWrite, s.MetadataWrite)
		if d.wasInUse || d.logs > 0 || s.BrokerEpoch > 0 {
			epochs = append(epochs, s.BrokerEpoch)
		}
	}
	if len(epochs) > 0 {
		all.BrokerEpoch = slices.Min(epochs)
	}
	return all
}

// LogsByStamp returns the logs whose directories have a later broker epoch than that of Stamp, by that epoch and sorted as Logs.
func (m *Manager) LogsByStamp() map[int64][]*Log {
	lowest, logs := m.Stamp().BrokerEpoch, map[int64][]*Log{}
	for _, l := range m.Logs() {
		if epoch := l.dir.stamp.Get().BrokerEpoch; epoch > lowest && l.dir.err() == nil {
			logs[epoch] = append(logs[epoch], l)
		}
	}
	return logs
}

// inheritLowestStamp gives a directory the lowest broker epoch of all if it has received a log by hand, because that log may come
// from any of the disks. Only the checkpoints tell such a log from the directory's own logs, so the change must be durable before a
// checkpoint is written.
func (m *Manager) inheritLowestStamp(d *logDir, lowest int64) error {
	received := func(l *Log) bool {
		_, listed := d.written[format.HighWatermarkFile][l.tp]
		return l.dir == d && (!listed || d.clean && l.shortened)
	}
	if d.stamp.Get().BrokerEpoch <= lowest || !slices.ContainsFunc(m.all(), received) {
		return nil
	}
	return d.stamp.Write(func(s *Stamp) { s.BrokerEpoch = lowest })
}

// StampBrokerEpoch syncs the epoch into every usable log directory. The broker must not serve in that epoch before the call has
// succeeded. A directory that cannot be written goes offline, which is no error here. An error means that a directory is still in use
// and has its old stamp, for example because the process is out of file descriptors. The caller should then try again.
func (m *Manager) StampBrokerEpoch(epoch int64) error {
	errs := make([]error, len(m.dirs))
	var wg sync.WaitGroup
	for i, d := range m.dirs {
		wg.Go(func() {
			err := d.stamp.Write(func(s *Stamp) { s.BrokerEpoch = epoch })
			if space.Lacking(err) {
				_ = d.fail(err) // waiting for space would keep the broker from serving its other directories
			}
			if d.err() == nil {
				errs[i] = err
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// writeStamper raises Stamp.MetadataWrite in the background. Each directory has a goroutine while it is behind, so that a
// stalled disk holds up neither the caller nor the other directories, and many raises cost one sync.
type writeStamper struct {
	mu     sync.Mutex
	wanted int64
	busy   map[*logDir]bool
	// progress is closed when a directory has finished a write; nil while nobody waits.
	progress chan struct{}
	closed   bool
	running  sync.WaitGroup
}

// MetadataWrite is the highest number of a metadata write that a usable log directory has on disk.
func (m *Manager) MetadataWrite() (number int64) {
	for _, d := range m.dirs {
		if d.err() == nil {
			number = max(number, d.stamp.Get().MetadataWrite)
		}
	}
	return number
}

// MetadataWrite is the number that the log's own directory has on disk.
func (l *Log) MetadataWrite() int64 { return l.dir.stamp.Get().MetadataWrite }

// RaiseMetadataWrite has every usable log directory stamped with at least this number. It does not block. A directory that
// cannot be written for the moment is tried again at the next call.
func (m *Manager) RaiseMetadataWrite(number int64) {
	s := &m.stamper
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = max(s.wanted, number)
	for _, d := range m.dirs {
		if s.closed || s.busy[d] || d.err() != nil || d.stamp.Get().MetadataWrite >= s.wanted {
			continue
		}
		if s.busy == nil {
			s.busy = map[*logDir]bool{}
		}
		s.busy[d] = true
		wanted := s.wanted
		s.running.Go(func() { s.stamp(d, wanted) })
	}
}

// stamp writes until the directory has the wanted number, or a write fails.
func (s *writeStamper) stamp(d *logDir, number int64) {
	for again := true; again; {
		err := d.stamp.Write(func(stamp *Stamp) { stamp.MetadataWrite = max(stamp.MetadataWrite, number) })
		s.mu.Lock()
		again = err == nil && s.wanted > number
		s.busy[d], number = again, s.wanted
		if s.progress != nil {
			close(s.progress)
			s.progress = nil
		}
		s.mu.Unlock()
	}
}

// AwaitMetadataWrite is RaiseMetadataWrite, and returns when one directory has the number. One is enough, because a start
// goes by the highest stamp.
func (m *Manager) AwaitMetadataWrite(ctx context.Context, number int64) error {
	m.RaiseMetadataWrite(number)
	s := &m.stamper
	for {
		s.mu.Lock()
		if s.progress == nil {
			s.progress = make(chan struct{})
		}
		progress := s.progress
		s.mu.Unlock()
		if m.MetadataWrite() >= number {
			return nil
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// stop waits for the stamps that were asked for.
func (s *writeStamper) stop() {
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	s.running.Wait()
}
