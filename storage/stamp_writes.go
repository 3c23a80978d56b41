package storage

import (
	"context"
	"sync"
)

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
			number = max(number, d.stamp.get().MetadataWrite)
		}
	}
	return number
}

// MetadataWrite is the number that the log's own directory has on disk.
func (l *Log) MetadataWrite() int64 { return l.dir.stamp.get().MetadataWrite }

// RaiseMetadataWrite has every usable log directory stamped with at least this number. It does not block. A directory that
// cannot be written for the moment is tried again at the next call.
func (m *Manager) RaiseMetadataWrite(number int64) {
	s := &m.stamper
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wanted = max(s.wanted, number)
	for _, d := range m.dirs {
		if s.closed || s.busy[d] || d.err() != nil || d.stamp.get().MetadataWrite >= s.wanted {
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
		err := d.stamp.write(func(stamp *Stamp) { stamp.MetadataWrite = max(stamp.MetadataWrite, number) })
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
