package storage

import (
	"context"
	"errors"
	"runtime"
	"time"

	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// Windows refuses to rename a directory that contains an open file, and the deletion of a log begins with such a rename. So on Windows,
// slices keep no file open, and a deletion waits in the background for files that others have open, such as a virus scanner.

// openFilesBlockRenames reports whether a file system has Windows' rule. A test's file system says so with a method.
func openFilesBlockRenames(fsys vfs.FS) bool {
	_, imitated := fsys.(interface{ OpenFilesBlockRenames() })
	return imitated || runtime.GOOS == "windows"
}

// inMemory releases a slice, and returns a copy that needs no file. A consumer may leave its response unread for minutes.
func inMemory(s Slice) (Slice, error) {
	batches, err := s.AppendTo(nil)
	s.Release()
	if err != nil {
		return Slice{}, err
	}
	s.Mem = batches
	return s, nil
}

// errRenameBlocked says that a log's directory could not be renamed, and that a later attempt may succeed.
var errRenameBlocked = errors.New("a file of the log may be open in another program")

// retryBlockedRename calls attempt until the rename is no longer blocked, or the Manager is closed.
func (m *Manager) retryBlockedRename(tp TopicPartition, attempt func() error) error {
	err := attempt()
	if errors.Is(err, errRenameBlocked) {
		m.opts.Log.Warn().Err(err).Stringer("log", tp).Msg("the deletion of a log waits until its files are closed")
	}
	pause := backoff.Backoff{First: 10 * time.Millisecond, Longest: time.Second}
	for errors.Is(err, errRenameBlocked) && !m.isClosed() {
		_ = pause.Wait(context.Background()) // the system does not tell when a file is closed
		err = attempt()
	}
	return err
}

func (m *Manager) isClosed() bool {
	m.mu.RLock()
	defer m.mu.RUnlock()
	return m.closed
}
