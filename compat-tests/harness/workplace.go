package harness

import (
	"errors"
	"fmt"
	"os"
	"sync"
)

// Workplace is what the tests of one package share.
type Workplace struct {
	// Dir is for the brokers' directories.
	Dir string
	// Gregor returns the binary, which is built once.
	Gregor func() (string, error)
}

// Run calls the tests with a new directory, and returns their exit code. The directory is removed unless keep is set.
func (w *Workplace) Run(name string, keep bool, tests func() int) int {
	dir, err := os.MkdirTemp("", "gregor-"+name+"-")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 2
	}
	w.Dir, w.Gregor = dir, sync.OnceValues(func() (string, error) { return BuildGregor(dir) })
	code := tests()
	if keep {
		fmt.Fprintln(os.Stderr, "kept", dir)
	} else if err := os.RemoveAll(dir); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
	return code
}

// Test is what Must needs of a test.
type Test interface {
	Helper()
	Skip(args ...any)
	Fatal(args ...any)
}

// Must ends the test of an error. What the machine lacks skips it aloud, but fails it in CI.
func Must(t Test, err error) {
	t.Helper()
	if err == nil {
		return
	}
	if m, lacks := errors.AsType[*MissingError](err); lacks && os.Getenv("CI") != "true" {
		t.Skip(m.What + ": " + m.Reason)
	}
	t.Fatal(err)
}
