package machine

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gregor-broker/gregor/bench/stats"
)

const PageBytes = 4096

// OpenDirect opens a file past the page cache, if its file system can, and returns a page that is aligned for that.
func OpenDirect(path string, flags int) (f *os.File, page []byte, done func(), err error) {
	if f, err = os.OpenFile(path, flags|unix.O_DIRECT, 0o600); errors.Is(err, unix.EINVAL) {
		f, err = os.OpenFile(path, flags, 0o600)
	}
	if err != nil {
		return nil, nil, nil, err
	}
	if page, err = unix.Mmap(-1, 0, PageBytes, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS); err != nil {
		f.Close()
		return nil, nil, nil, err
	}
	return f, page, func() {
		f.Close()
		_ = unix.Munmap(page) // fails only for an invalid range
	}, nil
}

// DurableWrite measures W on the disk of a log directory: the median milliseconds of a direct, durable overwrite of one page.
func DurableWrite(logDir string) (float64, error) {
	path := filepath.Join(filepath.Dir(logDir), "probe")
	f, page, done, err := OpenDirect(path, os.O_CREATE|os.O_WRONLY|unix.O_DSYNC)
	if err != nil {
		return 0, err
	}
	defer os.Remove(path)
	defer done()
	took := make([]time.Duration, 101)
	for i := range took {
		began := time.Now()
		if _, err := f.WriteAt(page, 0); err != nil {
			return 0, err
		}
		took[i] = time.Since(began)
	}
	var m stats.Sample
	m.SetLatency(took[1:]) // the first write allocates the block
	return m.P50, nil
}

// SyncFileSystem writes all that the page cache has for a directory's file system to the disk.
func SyncFileSystem(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Syncfs(int(f.Fd()))
}

// DeviceWrites is the number of writes that the block device of a directory has completed. A file system may have no such device.
func DeviceWrites(dir string) (writes int64, known bool) {
	var info unix.Stat_t
	if unix.Stat(dir, &info) != nil {
		return 0, false
	}
	stat, _ := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(info.Dev), unix.Minor(info.Dev)))
	const writesField = 4
	fields := strings.Fields(string(stat))
	if len(fields) <= writesField {
		return 0, false
	}
	writes, err := strconv.ParseInt(fields[writesField], 10, 64)
	return writes, err == nil
}
