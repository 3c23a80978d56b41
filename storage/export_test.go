package storage

// Progress counts the steps of the long work that holds the locks of a directory's logs: deleting, copying and scanning segments.
// It tells such work from a disk that hangs, and does no I/O.
func (m *Manager) Progress(dir string) int64 {
	if d := m.dirAt(dir); d != nil {
		return d.watch.Progress.Load()
	}
	return 0
}

// Dir is the directory that the log is moved to.
func (mv *Move) Dir() string { return mv.to.path }
