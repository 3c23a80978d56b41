// Command aged builds a log as days of use leave it, runs the broker's operations on it, and records what each one costs.
// TestCostIsLinear compares the costs at two sizes. Most tests have logs that are minutes old, and cannot see a cost that
// grows faster than the log.
//
// Nothing is timed. The test builds this program with Go's coverage counters, which count every executed statement.
//
//	aged KIND N DIR
//
// The logs and the counters are written to DIR, and a JSON line for each operation to standard output.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"runtime/coverage"
	"strconv"
)

// cost is what one operation took.
type cost struct {
	Operation string
	// Counters is the directory with the coverage counters of the operation.
	Counters string
	// Allocated is the bytes allocated, DiskBytes the bytes read from files and written to them.
	Allocated, DiskBytes int64
}

func main() {
	if len(os.Args) != 4 || kinds[os.Args[1]].write == nil {
		fmt.Fprintln(os.Stderr, "usage: aged KIND N DIR")
		os.Exit(2)
	}
	r := run{kind: kinds[os.Args[1]], n: must(strconv.Atoi(os.Args[2])), dir: os.Args[3]}
	r.all()
}

// measure runs an operation and prints its cost.
func (r *run) measure(operation string, do func()) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	r.disk.bytes.Store(0)
	check(coverage.ClearCounters())
	do()
	runtime.ReadMemStats(&after)
	c := cost{
		Operation: operation, Counters: filepath.Join(r.dir, "counters", operation),
		Allocated: int64(after.TotalAlloc - before.TotalAlloc), DiskBytes: r.disk.bytes.Load(),
	}
	check(os.MkdirAll(c.Counters, 0o750))
	check(coverage.WriteMetaDir(c.Counters))
	check(coverage.WriteCountersDir(c.Counters))
	check(json.NewEncoder(os.Stdout).Encode(c))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

// expect ends the program if an operation did not do its job: its cost would mean nothing.
func expect[T comparable](what string, got, want T) {
	if got != want {
		panic(fmt.Sprintf("%s: %v, want %v", what, got, want))
	}
}
