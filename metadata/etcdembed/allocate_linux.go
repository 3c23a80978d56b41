package etcdembed

import (
	"os"
	"syscall"
)

// allocate reserves the blocks of a file's first bytes, and leaves its size and contents as they are.
func allocate(name string, bytes int64) error {
	const keepSize = 1 // FALLOC_FL_KEEP_SIZE
	f, err := os.OpenFile(name, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return syscall.Fallocate(int(f.Fd()), keepSize, 0, bytes)
}
