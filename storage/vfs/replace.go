package vfs

import (
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/gregor-broker/gregor/internal/filemode"
)

// ReplacePrivate replaces a file of the operating system atomically and durably. Only its owner can read the new file.
//
// The content goes first to the file name+suffix, which is removed if it exists. With a fixed suffix, the next call therefore removes
// what a killed process has left. Use a random suffix if several processes may write the file, or if the directory is the user's.
func ReplacePrivate(name, suffix string, data []byte) error {
	return ReplacePrivateWith(name, suffix, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// ReplacePrivateWith is ReplacePrivate for content that a function writes. If the function fails, the old file stays.
func ReplacePrivateWith(name, suffix string, write func(io.Writer) error) error {
	temporary := name + suffix
	if err := os.RemoveAll(temporary); err != nil {
		return err
	}
	f, err := os.OpenFile(temporary, os.O_WRONLY|os.O_CREATE|os.O_EXCL, filemode.PrivateFile)
	if err != nil {
		return err
	}
	if err = errors.Join(write(f), f.Sync(), f.Close()); err == nil {
		err = os.Rename(temporary, name)
	}
	if err != nil {
		return errors.Join(err, os.Remove(temporary))
	}
	return syncDir(filepath.Dir(name))
}
