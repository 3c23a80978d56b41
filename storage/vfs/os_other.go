//go:build unix && !linux

package vfs

import (
	"os"

	"github.com/gregor-broker/gregor/internal/filemode"
)

func openFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, filemode.File) }

// syncFile leaves the system call to Go, which also flushes the drive's cache on macOS (F_FULLFSYNC).
func syncFile(f *osFile) error { return f.File.Sync() }

func syncOpenDir(dir *os.File) error { return dir.Sync() }

func preallocate(f *osFile, size int64) error { return extend(f, size) }
