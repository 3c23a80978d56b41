package transfer

import (
	"os"

	"golang.org/x/sys/unix"
)

// SyncAll makes durable what was written to the file system of a directory.
func SyncAll(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}
