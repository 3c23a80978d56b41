package storage

import "path"

// MoveInfo describes a move under way.
type MoveInfo struct {
	TopicPartition
	Dir  string // where to
	Size int64  // bytes copied
	End  int64  // about the offset up to which records were copied
	// Automatic says that BeginAutomaticMove has begun the move.
	Automatic bool
}

// Moves lists the moves under way.
func (m *Manager) Moves() []MoveInfo {
	m.mu.RLock()
	defer m.mu.RUnlock()
	var out []MoveInfo
	for _, mv := range m.moves {
		out = append(out, MoveInfo{mv.log.tp, mv.to.path, mv.size.Load(), mv.end.Load(), mv.automatic})
	}
	return out
}

// mostPreferred bounds what Prefer remembers: anybody may ask for directories of partitions that never come.
const mostPreferred = 100_000

// Prefer has a log that is not there be made in a directory, should it be made while the process lives.
func (m *Manager) Prefer(tp TopicPartition, dir string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for other := range m.preferred {
		if len(m.preferred) < mostPreferred {
			break
		}
		delete(m.preferred, other)
	}
	m.preferred[tp] = dir
}

// Preferred is what Prefer said last of a log, "" if nothing.
func (m *Manager) Preferred(tp TopicPartition) string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.preferred[tp]
}

// Leftovers lists the moves that the process before did not end: for each log the directory that it was to go to.
func (m *Manager) Leftovers() map[TopicPartition]string {
	m.mu.RLock()
	defer m.mu.RUnlock()
	out := map[TopicPartition]string{}
	for tp, names := range m.leftovers {
		if d := m.dirOf(names[0]); d != nil {
			out[tp] = d.path // as it is configured: with a slash at its end, say
		}
	}
	return out
}

// DropLeftovers removes what is left of moves that were not started again.
func (m *Manager) DropLeftovers() {
	for tp := range m.Leftovers() {
		m.dropLeftovers(tp)
	}
}

func (m *Manager) dropLeftovers(tp TopicPartition) {
	m.mu.Lock()
	names := m.leftovers[tp]
	delete(m.leftovers, tp)
	m.mu.Unlock()
	for _, name := range names {
		m.removeLater(m.dirOf(name), name, m.opts.Now())
	}
}

// dirOf is the log directory in which a log's directory lies.
func (m *Manager) dirOf(name string) *logDir {
	for _, d := range m.dirs {
		if path.Clean(d.path) == path.Dir(name) {
			return d
		}
	}
	return nil
}
