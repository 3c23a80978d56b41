package vfs

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// WriteDurably uses a second descriptor, because only an open can set O_DSYNC. Sandboxes such as gVisor reject the flags of pwritev2.
func (f *osFile) WriteDurably(p []byte, off int64) error {
	if f.durable == nil {
		file, err := openFile(f.Name(), os.O_WRONLY|unix.O_DSYNC)
		if err != nil {
			return err
		}
		f.durable = &durableFile{osFile: osFile{File: file, fd: file.Fd()}}
		_, err = unix.FcntlInt(f.durable.fd, unix.F_SETFL, unix.O_DIRECT) // the writes are as durable without it
		f.durable.direct = err == nil
	}
	for len(p) > 0 {
		switch n, errno := blockingPwrite(f.durable.fd, &p[0], len(p), off); {
		case errno == unix.EINTR:
		case errno == unix.EINVAL && f.durable.direct: // the disk's sectors are larger than a page
			if _, err := unix.FcntlInt(f.durable.fd, unix.F_SETFL, 0); err != nil {
				return &fs.PathError{Op: "fcntl", Path: f.Name(), Err: err}
			}
			f.durable.direct = false
		case errno != 0:
			return &fs.PathError{Op: "write", Path: f.Name(), Err: errno}
		case n == 0:
			return &fs.PathError{Op: "write", Path: f.Name(), Err: io.ErrShortWrite}
		default:
			p, off = p[n:], off+int64(n)
		}
	}
	return nil
}

// blockingPwrite is a system call like blockingSync.
//
//go:nosplit
//go:norace
func blockingPwrite(fd uintptr, p *byte, n int, off int64) (uintptr, syscall.Errno) {
	entersyscallblock()
	written, _, errno := syscall.RawSyscall6(unix.SYS_PWRITE64, fd, uintptr(unsafe.Pointer(p)), uintptr(n), uintptr(off), 0, 0)
	exitsyscall()
	return written, errno
}

func (f *osFile) WriteBack(off, n int64) error {
	err := unix.SyncFileRange(int(f.fd), off, n, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	// A sandbox may lack the call, or forbid it.
	if err == nil || errors.Is(err, errors.ErrUnsupported) || err == unix.EPERM || err == unix.EINVAL {
		return nil
	}
	return &fs.PathError{Op: "write back", Path: f.Name(), Err: err}
}
