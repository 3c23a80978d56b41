package main

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"errors"
	"io/fs"
	"os"
	"path"
	"time"
)

// entry is a file in an archive.
type entry struct {
	name       string
	data       []byte
	executable bool
}

func (e entry) mode() fs.FileMode {
	if e.executable {
		return 0o755
	}
	return 0o644
}

// entryTime is fixed, so that the same sources give the same archive.
var entryTime = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// below returns copies of the entries inside a directory of the archive.
func below(dir string, entries []entry) (moved []entry) {
	for _, e := range entries {
		e.name = path.Join(dir, e.name)
		moved = append(moved, e)
	}
	return moved
}

// readEntries reads the files below dir whose base name matches a pattern. Each pattern must match a file.
func readEntries(dir string, patterns ...string) (entries []entry, _ error) {
	for _, pattern := range patterns {
		before := len(entries)
		err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
			if err != nil {
				return err
			}
			if matches, err := path.Match(pattern, d.Name()); !matches || d.IsDir() {
				return err
			}
			data, err := fs.ReadFile(os.DirFS(dir), name)
			entries = append(entries, entry{name, data, bytes.HasPrefix(data, []byte("#!"))})
			return err
		})
		if err != nil {
			return nil, err
		}
		if len(entries) == before {
			return nil, errors.New(dir + " has no file " + pattern)
		}
	}
	return entries, nil
}

func writeZip(file string, entries []entry) error {
	var out bytes.Buffer
	archive := zip.NewWriter(&out)
	for _, e := range entries {
		header := &zip.FileHeader{Name: e.name, Method: zip.Deflate, Modified: entryTime}
		header.SetMode(e.mode())
		w, err := archive.CreateHeader(header)
		if err != nil {
			return err
		}
		if _, err := w.Write(e.data); err != nil {
			return err
		}
	}
	if err := archive.Close(); err != nil {
		return err
	}
	return os.WriteFile(file, out.Bytes(), 0o644)
}

func writeTgz(file string, entries []entry) error {
	var out bytes.Buffer
	compressed := gzip.NewWriter(&out)
	archive := tar.NewWriter(compressed)
	for _, e := range entries {
		if err := archive.WriteHeader(&tar.Header{Name: e.name, Size: int64(len(e.data)), Mode: int64(e.mode()), ModTime: entryTime}); err != nil {
			return err
		}
		if _, err := archive.Write(e.data); err != nil {
			return err
		}
	}
	if err := errors.Join(archive.Close(), compressed.Close()); err != nil {
		return err
	}
	return os.WriteFile(file, out.Bytes(), 0o644)
}
