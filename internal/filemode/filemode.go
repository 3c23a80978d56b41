// Package filemode has the modes with which gregor creates files and directories. None of them lets other users read data, and the umask can
// narrow them further. The mode of a directory that exists is the operator's: gregor neither checks nor changes it.
package filemode

import (
	"io/fs"
	"os"
	"path/filepath"
)

const (
	// File and Dir admit the group, through which sidecars and backup agents read, for example with Kubernetes' fsGroup.
	File fs.FileMode = 0o640
	Dir  fs.FileMode = 0o750

	// PrivateFile and PrivateDir are for passwords, their hashes and keys.
	PrivateFile fs.FileMode = 0o600
	PrivateDir  fs.FileMode = 0o700

	// parentDir holds nothing but the way to a log directory, which root may create for another user.
	parentDir fs.FileMode = 0o755
)

// OfCopy returns the mode for the copy of a file: the owner may write, and the group may read if it may read the original.
func OfCopy(original fs.FileMode) fs.FileMode { return PrivateFile | original&File }

// MakeLogDir creates a log directory and its parents, unless they exist. The log directory is private, because on some systems,
// such as macOS, all users have the same group.
func MakeLogDir(dir string) error {
	if err := os.MkdirAll(filepath.Dir(filepath.Clean(dir)), parentDir); err != nil {
		return err
	}
	return os.MkdirAll(dir, PrivateDir)
}
