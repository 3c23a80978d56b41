package export

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/migrate/internal/transfer"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// segment is a .log file.
type segment struct {
	vfs.Info
	base int64
}

// segmentsOf takes the sorted files of a log.
func segmentsOf(files []vfs.Info) (segments []segment) {
	for _, f := range files {
		digits, isLog := strings.CutSuffix(f.Name, ".log")
		if base, err := strconv.ParseInt(digits, 10, 64); isLog && err == nil {
			segments = append(segments, segment{f, base})
		}
	}
	return segments
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// realPath makes a path absolute, and resolves the links in the part that exists.
func realPath(path string) string {
	if absolute, err := filepath.Abs(path); err == nil {
		path = absolute
	}
	existing := transfer.Existing(path)
	resolved, err := filepath.EvalSymlinks(existing)
	if err != nil {
		return path
	}
	return filepath.Join(resolved, strings.TrimPrefix(path, existing))
}

func isInside(path, dir string) bool { return transfer.Inside(realPath(path), realPath(dir)) }

const tmpSuffix = ".tmp"

// writePrivate replaces a file atomically and durably. Only its owner can read the file.
func writePrivate(name string, data []byte) error { return vfs.ReplacePrivate(name, tmpSuffix, data) }

// removeExcept removes the entries of a directory.
func removeExcept(dir string, keep func(name string) bool) error {
	entries, err := os.ReadDir(dir)
	for _, entry := range entries {
		if !keep(entry.Name()) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, entry.Name())))
		}
	}
	return err
}
