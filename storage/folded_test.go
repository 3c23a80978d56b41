package storage

import (
	"path"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/storage/vfs"
)

// foldedFS finds files whatever the case of their names' letters, as those of macOS and Windows do.
type foldedFS struct{ vfs.FS }

func (f foldedFS) Stat(name string) (vfs.Info, error) {
	return f.FS.Stat(path.Join(path.Dir(name), strings.ToLower(path.Base(name))))
}

func TestFoldsNames(t *testing.T) {
	for want, fs := range map[bool]vfs.FS{false: vfs.NewMem(), true: foldedFS{vfs.NewMem()}} {
		m, err := openStopped(Options{FS: fs, Dirs: []string{"a"}, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		if got := m.FoldsNames(); got != want {
			t.Errorf("%T: %t, want %t", fs, got, want)
		}
		if err := m.Close(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
