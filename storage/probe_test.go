package storage

import (
	"errors"
	"io/fs"
	"path"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/vfs"
)

func TestAFailedProbeLeavesTheDirectoryOnline(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpCreate, vfs.OpWrite, vfs.OpSync} {
		files := vfs.NewMem()
		m, l := openCompact(t, vfs.NewFaulty(files, func(op vfs.Op) *vfs.Fault {
			if op.Kind == kind && path.Base(op.Name) == probeFile {
				return &vfs.Fault{Err: syscall.EIO}
			}
			return nil
		}), "/d", logconfig.Default(), CleanerConfig{})
		if err := m.Probe("/d"); !errors.Is(err, syscall.EIO) {
			t.Errorf("%s: got %v", kind, err)
		}
		if _, err := files.Stat(path.Join("/d", probeFile)); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("%s: the file is left: %v", kind, err)
		}
		appendKeyed(t, l, []byte("k"), []byte("v"))
	}
}

func TestDeletingASegmentIsProgress(t *testing.T) {
	m, l := openCompact(t, vfs.NewMem(), "/d", logconfig.Default(), CleanerConfig{})
	appendKeyed(t, l, []byte("k"), []byte("v"))
	before := m.Progress("/d")
	if err := l.TruncateFullyAndStartAt(10); err != nil || m.Progress("/d") <= before {
		t.Errorf("from %d to %d: %v", before, m.Progress("/d"), err)
	}
}

func TestAnUnknownDirectoryNeverHangs(t *testing.T) {
	m, _ := openCompact(t, vfs.NewMem(), "/d", logconfig.Default(), CleanerConfig{})
	if err := m.Probe("/other"); !errors.Is(err, kerr.LogDirNotFound) || m.Progress("/other") != 0 {
		t.Errorf("got %v, and the progress %d", err, m.Progress("/other"))
	}
	if !m.Watch("/other").Try(diskwatch.Usage, func(*diskwatch.Call) {}) {
		t.Error("the work was not awaited")
	}
}
