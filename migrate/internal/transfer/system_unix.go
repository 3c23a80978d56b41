//go:build unix

package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// LockShared takes a shared lock as Java does; held says that somebody else has an exclusive one.
func LockShared(f *os.File) (held bool, err error) {
	err = unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK})
	return errors.Is(err, unix.EAGAIN) || errors.Is(err, unix.EACCES), err
}

func MayRead(path string) bool  { return unix.Access(path, unix.R_OK) == nil }
func MayWrite(path string) bool { return unix.Access(path, unix.W_OK) == nil }

// MayLink says whether this user may give a file a second name.
func MayLink(path string) bool {
	var st unix.Stat_t
	return unix.Access(path, unix.R_OK|unix.W_OK) == nil || unix.Stat(path, &st) == nil && int(st.Uid) == os.Geteuid()
}

// linked says that a file has other names.
func linked(info fs.FileInfo) bool {
	st, ok := info.Sys().(*syscall.Stat_t)
	return ok && st.Nlink > 1
}

// ownAs gives a file to the user to whom another one belongs.
func ownAs(path, like string) error {
	info, err := os.Stat(like)
	if err != nil {
		return err
	}
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return os.Lchown(path, int(st.Uid), int(st.Gid))
	}
	return nil
}

// Device tells file systems apart.
func Device(dir string) (uint64, error) {
	info, err := os.Stat(dir)
	if err != nil {
		return 0, err
	}
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return 0, fmt.Errorf("%s: the system does not tell its file system", dir)
	}
	return uint64(st.Dev), nil //nolint:unconvert // of another type on other systems
}

// LockAsGregor takes the lock that vfs.OS.Lock takes, but does not write to the file.
func LockAsGregor(f *os.File) (held bool, err error) {
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	return errors.Is(err, unix.EWOULDBLOCK), err
}
