//go:build unix && !linux

package vfs

import (
	"os"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/internal/filemode"
)

func openFile(name string, flag int) (*os.File, error) { return os.OpenFile(name, flag, filemode.File) }

func syncFile(fd uintptr) error { return unix.Fsync(int(fd)) }

func preallocate(f *osFile, size int64) error { return extend(f, size) }
