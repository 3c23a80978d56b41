package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/bench/grid"
)

// TestTinyGrid runs a few points without Kafka. It does not look at the figures.
func TestTinyGrid(t *testing.T) {
	b := startTinyBench(t, tools{durable: true})
	points, err := grid.Parse("franz-go,0.1MB/s,3p,1KB,modelled franz-go,1MB/s,1p,100KB,own,segment=1MiB franz-go,0.1MB/s,3p,1KB,3b,own,acks=1")
	if err != nil {
		t.Fatal(err)
	}
	b.grid = gridSettings{points: points, turn: 200 * time.Millisecond}
	if err := b.runScenario(scenarios[slices.IndexFunc(scenarios, func(sc scenario) bool { return sc.number == gridScenario })]); err != nil {
		t.Fatal(err)
	}
	hasDisk := diskObstacle() == nil
	if warned := len(b.report.warnings) > 0; warned == hasDisk {
		t.Errorf("the machine has a modelled disk: %t, and the report warns: %q", hasDisk, b.report.warnings)
	}
	for _, p := range points {
		if !hasDisk {
			p.Disk = grid.Own
		}
		if text := b.report.body.String(); !strings.Contains(text, "\n| `"+p.String()+"` |") || !strings.Contains(b.report.plot, p.String()) {
			t.Errorf("the table or the plot lacks %s:\n%s", p, text)
		}
	}
}

func TestJournalChanged(t *testing.T) {
	dir := t.TempDir()
	read := func(contents [2]string) map[string][]byte {
		pages := map[string][]byte{}
		for i, name := range []string{"0", "1"} {
			path := filepath.Join(dir, name)
			os.Remove(path)
			if contents[i] != "" {
				if err := os.WriteFile(path, []byte(contents[i]), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			var err error
			if pages[path], err = firstPage(path); err != nil {
				t.Fatal(err)
			}
		}
		return pages
	}
	page := func(header string) string { return header + strings.Repeat("\x00", pageBytes-len(header)) }
	for name, c := range map[string]struct {
		before, after [2]string
		want          bool
	}{
		"no journal":        {},
		"the first round":   {after: [2]string{page("a")}},
		"more rounds":       {[2]string{page("a")}, [2]string{page("a") + "rounds", page("")}, false},
		"a release begins":  {[2]string{page("a")}, [2]string{page("a"), page("b")}, true},
		"a release ends":    {[2]string{page("a"), page("b")}, [2]string{page(""), page("b")}, true},
		"a file used again": {[2]string{page("a")}, [2]string{page("c"), page("")}, true},
	} {
		if got := journalChanged(read(c.before), read(c.after)); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}

func TestBusySince(t *testing.T) {
	for name, c := range map[string]struct {
		now  threadTimes
		want bool
	}{
		"waits for the broker": {threadTimes{"a": {130, 20}, "b": {20, 30}}, false},
		"waits for a CPU":      {threadTimes{"a": {150, 45}}, true},
		"changes threads":      {threadTimes{"a": {150, 0}, "b": {45, 0}}, true},
	} {
		if got := c.now.busySince(threadTimes{"a": {100, 0}}, 100); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
