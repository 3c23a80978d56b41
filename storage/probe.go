package storage

import (
	"errors"
	"path"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/protocol"
)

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
