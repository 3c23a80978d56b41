package storage

import (
	"context"
	"path"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/gregor-broker/gregor/storage/format"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestACleanWithoutFileDescriptorsLeavesTheDirectoryOnline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fs := vfs.NewFaulty(vfs.NewMem(), nil)
		m, l := openCompact(t, fs, "/data", compactConfig(200), CleanerConfig{})
		if err := l.EnableCompactionRules(); err != nil {
			t.Fatal(err)
		}
		for range 20 {
			appendKeyed(t, l, []byte("key"), []byte("value"))
		}
		m.AwaitIdle()
		fs.SetRule(func(op vfs.Op) *vfs.Fault {
			if strings.HasPrefix(path.Base(op.Name), format.CompactionFile) {
				return &vfs.Fault{Err: syscall.EMFILE}
			}
			return nil
		})
		failed := m.Clean(stoppedClock())
		fs.SetRule(nil)
		if later := m.Clean(stoppedClock().Add(retryNoSpace)); failed != 0 || later != 1 || l.Err() != nil {
			t.Errorf("%d logs were cleaned without descriptors and %d afterwards: %v", failed, later, l.Err())
		}
		if err := m.Close(context.Background()); err != nil {
			t.Error(err)
		}
	})
}
