package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const module = "github.com/gregor-broker/gregor/"

// sizes are the larger of the two sizes at which each kind of log is measured.
var sizes = map[string]int{
	"transactions":      testutil.Size(20_000, 1_000_000),
	"open-transactions": testutil.Size(10_000, 200_000),
	"producer-ids":      testutil.Size(20_000, 1_000_000),
	"epochs":            testutil.Size(10_000, 100_000),
	"segments":          testutil.Size(1_000, 10_000),
	"offsets":           testutil.Size(20_000, 1_000_000),
	"transactional-ids": testutil.Size(10_000, 200_000),
}

// TestCostIsLinear: on a log that is ten times as old, no operation may cost much more than ten times as much. With -v it
// prints the table of costs.
func TestCostIsLinear(t *testing.T) {
	testutil.OnlyInFull(t, "it compiles the broker again")
	program := filepath.Join(t.TempDir(), "aged")
	output(t, "go", "build", "-o", program, "-cover", "-covermode=atomic",
		"-coverpkg=.,"+module+"storage,"+module+"replication,"+module+"coordinator/...", ".")
	covdata := strings.TrimSpace(string(output(t, "go", "tool", "-n", "covdata")))
	for _, kind := range slices.Sorted(maps.Keys(kinds)) {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			n := sizes[kind]
			small, large := measure(t, program, covdata, kind, n/10), measure(t, program, covdata, kind, n)
			table := fmt.Sprintf("\n%-18s %25s %25s %25s\n", fmt.Sprint(n/10, " / ", n), "statements", "bytes allocated", "bytes of files")
			for i, a := range small {
				b := large[i]
				table += fmt.Sprintf("%-18s %12d %12d %12d %12d %12d %12d\n",
					a.Operation, a.statements, b.statements, a.Allocated, b.Allocated, a.DiskBytes, b.DiskBytes)
				if superlinear(a.statements, b.statements, 10_000) {
					t.Errorf("%s executes %d statements at n and %d at 10 n, most of them at %s", a.Operation, a.statements, b.statements, b.hottest)
				}
				if superlinear(a.Allocated, b.Allocated, 1<<20) {
					t.Errorf("%s allocates %d bytes at n and %d at 10 n", a.Operation, a.Allocated, b.Allocated)
				}
				if superlinear(a.DiskBytes, b.DiskBytes, 64<<10) {
					t.Errorf("%s reads and writes %d bytes at n and %d at 10 n", a.Operation, a.DiskBytes, b.DiskBytes)
				}
			}
			t.Log(table)
		})
	}
}

// superlinear compares a cost at n with the cost at 10 n. The factor leaves room for binary searches, and for slices and maps
// that grow in steps. Costs below noise say nothing.
func superlinear(small, large, noise int64) bool { return large > 16*small+noise }

// measured is a cost with its coverage counters summed up.
type measured struct {
	cost
	statements int64
	hottest    string // the block of code that executed the most statements
}

func measure(t *testing.T, program, covdata, kind string, n int) (costs []measured) {
	t.Helper()
	lines := json.NewDecoder(bytes.NewReader(output(t, program, kind, strconv.Itoa(n), t.TempDir())))
	for lines.More() {
		var m measured
		if err := lines.Decode(&m.cost); err != nil {
			t.Fatal(err)
		}
		profile := filepath.Join(m.Counters, "profile")
		output(t, covdata, "textfmt", "-i", m.Counters, "-o", profile)
		m.sum(t, profile)
		costs = append(costs, m)
	}
	return costs
}

// sum reads a coverage profile: after the line with the mode, "block statements count" for each block of code.
func (m *measured) sum(t *testing.T, profile string) {
	t.Helper()
	text, err := os.ReadFile(profile)
	if err != nil {
		t.Fatal(err)
	}
	most := int64(0)
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, module) || strings.HasPrefix(line, module+"sim/internal/aged") || strings.HasSuffix(line, " 0\n") {
			continue
		}
		var block string
		var statements, count int64
		if _, err := fmt.Sscan(line, &block, &statements, &count); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		if m.statements += statements * count; statements*count > most {
			most, m.hottest = statements*count, strings.TrimPrefix(block, module)
		}
	}
	if m.statements == 0 {
		t.Fatalf("%s: no statement was counted", m.Operation)
	}
}

func output(t *testing.T, name string, args ...string) []byte {
	t.Helper()
	var stderr bytes.Buffer
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, &stderr)
	}
	return out
}
