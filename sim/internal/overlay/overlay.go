// Package overlay changes source files for one build, through the go command's -overlay flag. Nothing on disk changes.
// The overlay makes Go's runtime deterministic, puts fixed bugs back into the broker, and adds an earlier release.
package overlay

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Overlay holds the new text of files by their absolute paths.
type Overlay map[string]string

// edit replaces a text that occurs exactly once in the files that a pattern matches.
type edit struct{ files, from, to string }

// apply makes an edit below root and returns the file that it changed.
func (o Overlay) apply(root string, e edit) (string, error) {
	sources, err := o.sources(root, e.files)
	if err != nil {
		return "", err
	}
	found, count := "", 0
	for name, text := range sources {
		if n := strings.Count(text, e.from); n > 0 {
			found, count = name, count+n
		}
	}
	if count != 1 {
		return "", fmt.Errorf("%s: %q occurs %d times, want once", e.files, e.from, count)
	}
	o[found] = strings.Replace(sources[found], e.from, e.to, 1)
	return found, nil
}

// sources reads the files that a pattern matches, with the edits made so far. It leaves out tests.
func (o Overlay) sources(root, pattern string) (map[string]string, error) {
	names, err := filepath.Glob(filepath.Join(root, pattern))
	if err != nil {
		return nil, err
	}
	sources := map[string]string{}
	for _, name := range names {
		if text, edited := o[name]; edited {
			sources[name] = text
		} else if !strings.HasSuffix(name, "_test.go") {
			data, err := os.ReadFile(name)
			if err != nil {
				return nil, err
			}
			sources[name] = strings.ReplaceAll(string(data), "\r\n", "\n")
		}
	}
	return sources, nil
}

// Write stores the overlay in dir and returns the argument for -overlay.
func (o Overlay) Write(dir string) (string, error) {
	replace := map[string]string{}
	for name, text := range o {
		replace[name] = filepath.Join(dir, fmt.Sprint(len(replace), "-", filepath.Base(name)))
		if err := os.WriteFile(replace[name], []byte(text), 0o600); err != nil {
			return "", err
		}
	}
	index, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, index, 0o600)
}
