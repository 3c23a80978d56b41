package vfs

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/gregor-broker/gregor/internal/filemode"
)

func TestReplacePrivate(t *testing.T) {
	dir := t.TempDir()
	name := filepath.Join(dir, "users")
	expect := func(want string) {
		t.Helper()
		if got, err := os.ReadFile(name); err != nil || string(got) != want {
			t.Errorf("the file has %q, want %q: %v", got, want, err)
		}
		if entries, err := os.ReadDir(dir); err != nil || len(entries) != 1 {
			t.Errorf("the directory has %v: %v", entries, err)
		}
		if info, err := os.Stat(name); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != filemode.PrivateFile {
			t.Errorf("the file is not private: %v, %v", info, err)
		}
	}
	for _, left := range []string{name, name + ".new"} {
		if err := os.WriteFile(left, []byte("left by an earlier process"), filemode.File); err != nil {
			t.Fatal(err)
		}
	}
	if err := ReplacePrivate(name, ".new", []byte("whole")); err != nil {
		t.Fatal(err)
	}
	expect("whole")

	err := ReplacePrivateWith(name, ".new", func(w io.Writer) error {
		_, err := io.WriteString(w, "half")
		return errors.Join(err, io.ErrUnexpectedEOF)
	})
	if !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("a failed write returned %v", err)
	}
	expect("whole")
}
