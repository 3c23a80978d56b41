package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"
)

// A path that is too long makes lstat fail for root too, as ESTALE or EIO would.
func TestListFailsIfItCannotDescribeAnEntry(t *testing.T) {
	dir := t.TempDir()
	for len(dir) < syscall.PathMax-200 {
		dir = filepath.Join(dir, strings.Repeat("d", 100))
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	if err := os.WriteFile(strings.Repeat("f", 250), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if entries, err := (OS{}).List(dir); !errors.Is(err, syscall.ENAMETOOLONG) {
		t.Errorf("%d entries, %v", len(entries), err)
	}
}

func TestReadsKeepTheAccessTime(t *testing.T) {
	f, err := openFile(filepath.Join(t.TempDir(), "log"), os.O_RDWR|os.O_CREATE)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_NOATIME == 0 {
		t.Errorf("the file has the flags %#x, %v", flags, err)
	}
	ofRoot, err := openFile(os.DevNull, os.O_RDONLY)
	if err != nil {
		t.Fatalf("a file of another user: %v", err)
	}
	ofRoot.Close()
}
