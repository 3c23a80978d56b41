package harness

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// Workplace is what the tests of one package share.
type Workplace struct {
	// Dir is for the brokers' directories.
	Dir                  string
	build, buildPrevious func() (string, error)
}

// Run calls the tests with a new directory, and returns their exit code. The directory is removed unless keep is set.
func (w *Workplace) Run(name string, keep bool, tests func() int) int {
	dir, err := os.MkdirTemp("", "gregor-"+name+"-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	w.Dir, w.build = dir, sync.OnceValues(func() (string, error) { return BuildGregor(dir) })
	w.buildPrevious = sync.OnceValues(func() (string, error) { return BuildPrevious(dir) })
	code := tests()
	if keep {
		fmt.Fprintln(os.Stderr, "kept", dir)
	} else if err := os.RemoveAll(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return code
}

// Gregor returns gregor's binary, which is built once.
func (w *Workplace) Gregor(t testing.TB) string {
	t.Helper()
	bin, err := w.build()
	Must(t, err)
	return bin
}

// Previous returns the binary of the previous release, which is built once.
func (w *Workplace) Previous(t testing.TB) string {
	t.Helper()
	bin, err := w.buildPrevious()
	Must(t, err)
	return bin
}

// Binary returns what NewCluster needs for "gregor" or "kafka".
func (w *Workplace) Binary(t testing.TB, broker string) string {
	t.Helper()
	if broker == "kafka" {
		return ""
	}
	return w.Gregor(t)
}

// Home returns the test's directory with a name, and creates it if necessary.
func (w *Workplace) Home(t testing.TB, name string) string {
	t.Helper()
	dir := filepath.Join(w.Dir, strings.ReplaceAll(t.Name(), "/", "-"), name)
	Must(t, os.MkdirAll(dir, 0o755))
	return dir
}

// OnBrokers runs a subtest for "gregor", for "kafka" or for "both". Apache Kafka comes first, so that a broken script shows as such.
func OnBrokers(t *testing.T, chosen string, test func(t *testing.T, name string)) {
	t.Helper()
	for _, name := range []string{"kafka", "gregor"} {
		if chosen == name || chosen == "both" {
			t.Run(name, func(t *testing.T) { test(t, name) })
		}
	}
}

// Must fails the test if there is an error. A missing program is an error like any other.
func Must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
