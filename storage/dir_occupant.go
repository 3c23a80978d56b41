package storage

import (
	"errors"
	"io/fs"
	"path"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// occupant is what lies under the name that a log's directory needs. Operators change that while the broker runs, so the
// logs that the start found do not tell.
type occupant int

const (
	noOccupant occupant = iota
	emptyDirectory
	emptyLog
	logWithRecords
)

// occupantOf looks at the place of a log. Files that belong to no log, and a link to nothing, are an error.
func (d *logDir) occupantOf(fsys vfs.FS, name string) (occupant, error) {
	in, err := fsys.Stat(name)
	if errors.Is(err, vfs.ErrBrokenLink) {
		return noOccupant, protocol.Errorf(kerr.KafkaStorageError, "%s is a link that leads nowhere: mount its disk, or remove the link", name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return noOccupant, nil
	}
	var files []vfs.Info
	if err == nil && in.Dir {
		files, err = fsys.List(name)
	}
	switch {
	case err != nil:
		return noOccupant, d.failOpen(err)
	case in.Dir && len(files) == 0:
		return emptyDirectory, nil
	case slices.ContainsFunc(files, holdsRecords):
		return logWithRecords, nil
	case format.HasLogFile(files):
		return emptyLog, nil
	}
	return noOccupant, protocol.Errorf(kerr.KafkaStorageError, "%s holds files that are no log's: they have to go elsewhere first", name)
}

func holdsRecords(f vfs.Info) bool {
	_, suffix, ok := format.ParseFileName(f.Name)
	return ok && (suffix == format.LogSuffix || suffix == format.NextSuffix) && f.Size > 0
}

// vacate frees the name to which the directory of a log is about to be renamed. A rename that fails would take the whole
// log directory offline.
func (d *logDir) vacate(name string) error {
	found, err := d.occupantOf(d.fs, name)
	if err != nil || found == noOccupant {
		return err
	}
	if found != emptyDirectory {
		return protocol.Errorf(kerr.KafkaStorageError, "%s holds a log, or is a link to one: it has to go elsewhere first", name)
	}
	if err := d.fs.Remove(name); err != nil {
		return protocol.Errorf(kerr.KafkaStorageError, "%v", err) // a mount point, for example
	}
	return nil
}

// takeUnloaded deals with records that lie where a log is about to be made, as a start would. It loads them if they are
// of this topic. Otherwise it sets them aside and returns nil.
func (m *Manager) takeUnloaded(d *logDir, tp TopicPartition, id TopicID, cfg LogConfig) (*Log, error) {
	l := m.newLog(d, tp, cfg)
	if err := l.readID(); err != nil {
		return nil, d.failOpen(err)
	}
	if l.ID() == id {
		return l, l.loadLate()
	}
	to := m.strayName(d, tp)
	if err := vfs.RenameDurably(d.fs, l.path, to); err != nil {
		return nil, d.failOpen(err)
	}
	m.noteStray(d, path.Base(to))
	m.opts.Log.Warn().Stringer("log", tp).Str("dir", to).Msg("a log of another topic had the name of a new one: it is set aside")
	return nil, nil //nolint:nilnil // no log, and nothing in the way of one
}
