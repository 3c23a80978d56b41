package testutil

import (
	"os"
	"path/filepath"
	"testing"
)

// InRepository returns the path of a file, such as "docs/metrics.md", for a helper that runs in the tests of several directories.
func InRepository(t testing.TB, file string) string {
	t.Helper()
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, "go.mod")); err == nil {
			return filepath.Join(dir, filepath.FromSlash(file))
		}
	}
	t.Fatal("the test runs outside of a module")
	return ""
}
