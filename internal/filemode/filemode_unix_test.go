//go:build unix

package filemode

import (
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// Root exports or formats for another user, who must be able to reach the directory after a chown.
func TestOnlyTheLogDirectoryItselfIsPrivate(t *testing.T) {
	defer syscall.Umask(syscall.Umask(0o022))
	parent := filepath.Join(t.TempDir(), "kafka")
	dir := filepath.Join(parent, "data")
	if err := MakeLogDir(dir); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]fs.FileMode{parent: 0o755, dir: 0o700} {
		if info, err := os.Stat(name); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v, want %v", name, info, err, want)
		}
	}
}
