package transfer

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// LockShared takes a shared lock as Java does; held says that somebody else has an exclusive one.
func LockShared(f *os.File) (held bool, err error) {
	err = windows.LockFileEx(windows.Handle(f.Fd()), windows.LOCKFILE_FAIL_IMMEDIATELY, 0, 1, 0, &windows.Overlapped{})
	return errors.Is(err, windows.ERROR_LOCK_VIOLATION), err
}

// The system's own errors tell of rights: only opening a file shows them.
func MayRead(string) bool  { return true }
func MayWrite(string) bool { return true }
func MayLink(string) bool  { return true }

// linked and ownAs have nothing to do: what is made belongs to whom the directory's rights say.
func linked(fs.FileInfo) bool { return false }

func ownAs(string, string) error { return nil }

// Device tells file systems apart.
func Device(dir string) (uint64, error) {
	f, err := os.Open(dir)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var info windows.ByHandleFileInformation
	if err := windows.GetFileInformationByHandle(windows.Handle(f.Fd()), &info); err != nil {
		return 0, &fs.PathError{Op: "volume of", Path: dir, Err: err}
	}
	return uint64(info.VolumeSerialNumber), nil
}

// SyncAll makes durable what was written below a directory.
func SyncAll(dir string) error {
	return filepath.WalkDir(dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		f, err := os.OpenFile(path, os.O_RDWR, 0)
		if err != nil {
			return err
		}
		return errors.Join(f.Sync(), f.Close())
	})
}

// LockAsGregor takes the lock that vfs.OS.Lock takes, but does not write to the file.
func LockAsGregor(f *os.File) (held bool, err error) {
	const flags = windows.LOCKFILE_EXCLUSIVE_LOCK | windows.LOCKFILE_FAIL_IMMEDIATELY
	err = windows.LockFileEx(windows.Handle(f.Fd()), flags, 0, 1, 0, &windows.Overlapped{OffsetHigh: 1})
	return errors.Is(err, windows.ERROR_LOCK_VIOLATION), err
}
