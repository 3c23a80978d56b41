// Package excuse names and counts the cases in which a judge accepts less than its check demands. excuses.tsv has the reasons.
// The counts belong to the process, which plays one seed and runs one goroutine at a time.
package excuse

import (
	_ "embed" // for the table
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
)

//go:embed excuses.tsv
var table string

// rows yields the check and the name of each excuse.
func rows(yield func(check, name string) bool) {
	for line := range strings.Lines(table) {
		if fields := strings.Split(line, "\t"); len(fields) == 3 && line[0] != '#' && !yield(fields[0], fields[1]) {
			return
		}
	}
}

// Run is one run of a check, with the first excuse that holds.
type Run struct{ check, excuse string }

// Check begins a run, which one call of Fails, Filter or Applies ends and counts.
func Check(name string) Run { return Run{check: name} }

// Unless excuses the run if a condition holds.
func (r Run) Unless(name string, holds bool) Run {
	if holds && r.excuse == "" {
		r.excuse = name
	}
	return r
}

// Fails takes the result of the check, and tells whether that is a finding.
func (r Run) Fails(violated bool) bool {
	t := Counted.of(r)
	if t.runs++; violated {
		t.failed++
	}
	return violated && r.excuse == ""
}

// Filter is Fails for a check that returns an error.
func (r Run) Filter(err error) error {
	if r.Fails(err != nil) {
		return err
	}
	return nil
}

// Applies is for a check that cannot be made while an excuse holds. It tells whether to make the check.
func (r Run) Applies() bool {
	t := Counted.of(r)
	t.runs, t.unknown = t.runs+1, t.unknown+1
	return r.excuse == ""
}

// Counts say how the runs of the checks have ended.
type Counts map[Run]*tally

type tally struct{ runs, failed, unknown int }

// Counted has the runs of this process.
var Counted = Counts{}

func (c Counts) of(r Run) *tally {
	if c[r] == nil {
		c[r] = &tally{}
	}
	return c[r]
}

const traceLine = "CHECK %q %q %d %d %d\n"

// Trace writes the counts as lines for Add.
func (c Counts) Trace(w io.Writer) {
	for r, t := range c {
		fmt.Fprintf(w, traceLine, r.check, r.excuse, t.runs, t.failed, t.unknown)
	}
}

// Add takes any line of a trace, and adds the counts that the line has.
func (c Counts) Add(line string) {
	if !strings.HasPrefix(line, "CHECK ") {
		return
	}
	r, t := Run{}, tally{}
	if _, err := fmt.Sscanf(line, traceLine, &r.check, &r.excuse, &t.runs, &t.failed, &t.unknown); err == nil {
		sum := c.of(r)
		*sum = tally{sum.runs + t.runs, sum.failed + t.failed, sum.unknown + t.unknown}
	}
}

// Print writes a line for each check that has run or is in the table. It lists the excuses that have held.
func (c Counts) Print(w io.Writer) {
	excuses := map[string][]Run{}
	for r := range c {
		excuses[r.check] = nil
	}
	for check, name := range rows {
		excuses[check] = append(excuses[check], Run{check, name})
	}
	fmt.Fprintf(w, "%-32s %9s %8s  %s\n", "check", "runs", "excused", "excuses: runs (of which the check would have failed)")
	for _, check := range slices.Sorted(maps.Keys(excuses)) {
		excused, details := 0, []string{}
		for _, r := range excuses[check] {
			if t := c.of(r); t.unknown > 0 {
				details = append(details, fmt.Sprintf("%s %d", r.excuse, t.runs))
			} else if t.runs > 0 {
				details = append(details, fmt.Sprintf("%s %d (%d)", r.excuse, t.runs, t.failed))
			}
			excused += c.of(r).runs
		}
		runs := excused + c.of(Check(check)).runs
		fmt.Fprintf(w, "%-32s %9d %6.1f %%  %s\n", check, runs, 100*float64(excused)/float64(max(runs, 1)), strings.Join(details, ", "))
	}
}
