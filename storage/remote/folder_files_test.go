//go:build unix

package remote_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/storage/remote"
)

func TestOnlyWhoMayWriteToADirectoryCanReadItsObjects(t *testing.T) {
	for rootMode, want := range map[fs.FileMode]struct{ dir, file fs.FileMode }{
		0o755: {0o700, 0o600}, 0o770: {0o770, 0o640}, 0o777: {0o770, 0o640},
	} {
		root := t.TempDir()
		store, err := remote.Open("file://"+root, nil)
		if err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(os.Chmod(root, rootMode), putText(t, store, "cluster/points/1")); err != nil {
			t.Fatal(err)
		}
		for name, mode := range map[string]fs.FileMode{
			".": rootMode, ".incomplete": want.dir, "cluster": want.dir, "cluster/points": want.dir, "cluster/points/1": want.file,
		} {
			info, err := os.Stat(filepath.Join(root, name))
			if err != nil {
				t.Fatal(err)
			}
			if info.Mode().Perm() != mode {
				t.Errorf("in a directory with the mode %o, %s has %o, want %o", rootMode, name, info.Mode().Perm(), mode)
			}
		}
	}
}
