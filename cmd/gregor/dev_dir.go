package main

import (
	"io"
	"os"
	"path/filepath"
	"strings"

	"github.com/gregor-broker/gregor/brokertest/launcher"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const (
	devDirPrefix = "gregor-dev-"
	// devLockFile is locked for as long as the directory's process lives. It has content only once it has been locked.
	devLockFile = "dev.lock"
)

// devDir is the temporary directory of one gregor dev.
type devDir struct {
	path  string
	lock  io.Closer
	swept chan struct{}
}

// makeDevDir makes a directory in parent. In the background it deletes those that killed processes have left there.
func makeDevDir(parent string) (*devDir, error) {
	path, err := launcher.MakeDir(parent, devDirPrefix)
	if err != nil {
		return nil, err
	}
	d := &devDir{path: path, swept: make(chan struct{})}
	if d.lock, err = (vfs.OS{}).Lock(filepath.Join(path, devLockFile)); err != nil {
		_ = os.RemoveAll(path)
		return nil, err
	}
	go func() {
		defer close(d.swept)
		sweepDevDirs(parent)
	}()
	return d, nil
}

func (d *devDir) remove() error {
	<-d.swept
	return removeLocked(d.path, d.lock)
}

// removeLocked deletes the lock file last, so that a later sweep completes an interrupted deletion.
func removeLocked(path string, lock io.Closer) error {
	entries, _ := os.ReadDir(path) // the last step reports what cannot be deleted
	for _, e := range entries {
		if e.Name() != devLockFile {
			_ = os.RemoveAll(filepath.Join(path, e.Name()))
		}
	}
	_ = lock.Close() // Windows does not delete an open file
	if os.RemoveAll(path) == nil {
		return nil
	}
	return os.RemoveAll(path) // the sweep of another process may have opened the lock file just then
}

// sweepDevDirs deletes this user's directories whose lock no process holds.
func sweepDevDirs(parent string) {
	entries, _ := os.ReadDir(parent) // what is not found now is found by a later start
	for _, e := range entries {
		if !e.IsDir() || !strings.HasPrefix(e.Name(), devDirPrefix) {
			continue
		}
		if dir, err := e.Info(); err != nil || !ownedByUser(dir) {
			continue
		}
		path := filepath.Join(parent, e.Name())
		name := filepath.Join(path, devLockFile)
		if file, err := os.Lstat(name); err != nil || !file.Mode().IsRegular() || file.Size() == 0 {
			continue
		}
		if lock, err := (vfs.OS{}).Lock(name); err == nil {
			_ = removeLocked(path, lock)
		}
	}
}
