package storage

import (
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// hungUsage is a file system on which the question for the space of /a hangs until release is closed.
type hungUsage struct {
	vfs.FS
	hangs   atomic.Bool
	waiting atomic.Int32
	release chan struct{}
}

func (f *hungUsage) Usage(dir string) (total, usable int64, err error) {
	if dir == "/a" && f.hangs.Load() {
		f.waiting.Add(1)
		<-f.release
		return 1 << 40, 1 << 38, nil
	}
	return 1 << 40, 1 << 39, nil
}

func TestDirsDoesNotWaitForAHungDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := &hungUsage{FS: vfs.NewMem(), release: make(chan struct{})}
		m, err := openStopped(Options{FS: fs, Dirs: []string{"/a", "/b"}})
		must(t, err)
		defer func() { must(t, m.Close(t.Context())) }()
		m.Dirs()
		fs.hangs.Store(true)
		for range 3 {
			if dirs := m.Dirs(); dirs[0].UsableBytes != 1<<39 || dirs[1].UsableBytes != 1<<39 || fs.waiting.Load() != 1 {
				t.Errorf("%+v, with %d calls that hang", dirs, fs.waiting.Load())
			}
		}
		close(fs.release)
		synctest.Wait()
		if got := m.Dirs()[0].UsableBytes; got != 1<<38 {
			t.Errorf("%d usable bytes after the disk has responded", got)
		}
	})
}
