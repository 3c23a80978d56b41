//go:build unix && !linux

package vfs

import (
	"os"

	"golang.org/x/sys/unix"
)

func openFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, 0o644) }

func syncFile(fd uintptr) error { return unix.Fsync(int(fd)) }

func preallocate(f *osFile, size int64) error { return extend(f, size) }
