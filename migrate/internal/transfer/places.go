package transfer

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Targets returns the new directory for each of dirs. to is what the user has named, and broker is the one that will use them.
func Targets(dirs, to []string, broker string) ([]string, error) {
	out := make([]string, len(dirs))
	for i, dir := range dirs {
		switch {
		case len(to) == 0:
			out[i] = resolved(dir) + "-" + strings.ToLower(broker)
		case len(to) == len(dirs):
			out[i] = to[i]
		case len(to) == 1:
			out[i] = filepath.Join(to[0], strconv.Itoa(i+1))
		default:
			return nil, fmt.Errorf("the node has %d directories, and %d were named for %s: name one for each, or one for all", len(dirs), len(to), broker)
		}
		var err error
		if out[i], err = filepath.Abs(out[i]); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// resolved follows a link to a directory, because the new directory belongs beside the files.
func resolved(dir string) string {
	if info, err := os.Lstat(dir); err == nil && info.Mode()&os.ModeSymlink != 0 {
		if real, err := filepath.EvalSymlinks(dir); err == nil {
			dir = real
		}
	}
	return dir
}

// Inside says whether a path is a directory or below it.
func Inside(path, dir string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}

// Existing is a directory, or the nearest one above it that is there.
func Existing(dir string) string {
	for {
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return dir
		}
		dir = filepath.Dir(dir)
	}
}

// SameMount says whether a hard link can lead from one directory to the other. The directories need not exist yet.
func SameMount(a, b string) bool {
	a, b = Existing(a), Existing(b)
	deviceA, errA := Device(a)
	deviceB, errB := Device(b)
	return errA == nil && errB == nil && deviceA == deviceB && mountID(a) == mountID(b)
}
