package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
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
