package vfs

import (
	"errors"
	"io/fs"
	"os"
	"syscall"
	_ "unsafe" // for go:linkname

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/internal/filemode"
)

// openFile turns the access time off. With the usual mount option relatime, each read that follows an append would write the inode.
func openFile(name string, flag int) (*os.File, error) {
	f, err := os.OpenFile(name, flag|unix.O_NOATIME, filemode.File)
	if errors.Is(err, fs.ErrPermission) || errors.Is(err, unix.EINVAL) { // only a file's owner may do that
		return os.OpenFile(name, flag, filemode.File)
	}
	return f, err
}

// syncFile uses fdatasync: it writes the size with the data and leaves only times behind.
func syncFile(f *osFile) error { return syncWith(unix.SYS_FDATASYNC, f.fd) }

func syncOpenDir(dir *os.File) error {
	if err := syncWith(unix.SYS_FSYNC, dir.Fd()); err != nil {
		return &fs.PathError{Op: "sync", Path: dir.Name(), Err: err}
	}
	return nil
}

func syncWith(call, fd uintptr) error {
	for {
		switch errno := blockingSync(call, fd); errno {
		case 0:
			return nil
		case unix.EINTR:
		default:
			return errno
		}
	}
}

// blockingSync tells the Go runtime that the call will block. The runtime's monitor thread otherwise wakes every 20 microseconds
// to find that out, which takes more CPU time than a small sync does. And once that thread has backed off, short syncs keep their
// processors, so that only GOMAXPROCS of them overlap.
//
//go:nosplit
//go:norace
func blockingSync(call, fd uintptr) syscall.Errno {
	entersyscallblock()
	_, _, errno := syscall.RawSyscall6(call, fd, 0, 0, 0, 0, 0)
	exitsyscall()
	return errno
}

// Go keeps these two functions available to other packages (go.dev/issue/67401).

//go:linkname entersyscallblock runtime.entersyscallblock
func entersyscallblock()

//go:linkname exitsyscall runtime.exitsyscall
func exitsyscall()

// preallocate reserves blocks. On a file system that cannot it sets the size, which is all that Kafka does.
func preallocate(f *osFile, size int64) error {
	for {
		switch err := unix.Fallocate(int(f.fd), 0, 0, size); err {
		case unix.EINTR:
		case unix.EOPNOTSUPP, unix.ENOSYS:
			return extend(f, size)
		default:
			return err
		}
	}
}
