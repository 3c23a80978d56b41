package testutil

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
)

// Unpack writes the files of an archive (.tar.gz) below a directory, and returns where some of its directories are then.
func Unpack(t testing.TB, archive, root string, dirs ...string) []string {
	t.Helper()
	f, err := os.Open(archive)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	zip, err := gzip.NewReader(f)
	if err != nil {
		t.Fatal(err)
	}
	files := tar.NewReader(zip)
	for {
		h, err := files.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		name := filepath.Join(root, h.Name) //nolint:gosec // of our own archives
		data, err := io.ReadAll(files)
		err = errors.Join(err, os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, data, 0o644), os.Chtimes(name, h.ModTime, h.ModTime))
		if err != nil {
			t.Fatal(err)
		}
	}
	for i, dir := range dirs {
		dirs[i] = filepath.Join(root, filepath.FromSlash(dir))
	}
	return dirs
}
