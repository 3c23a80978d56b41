package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/sim/internal/overlay"
)

// chooseFaults reads the argument of -plant.
func chooseFaults(names string) (chosen []overlay.Fault, err error) {
	switch names {
	case "all":
		return overlay.Faults, nil
	case "reported":
		return overlay.Reported, nil
	case "seams":
		return slices.Concat(overlay.Seams, overlay.Coordinators), nil
	case "bucket":
		return overlay.Bucket, nil
	case "rules":
		return overlay.Rules, nil
	case "journal":
		return overlay.Journal, nil
	case "journal-slips":
		return overlay.JournalSlips, nil
	case "traps":
		return overlay.Traps, nil
	}
	for name := range strings.FieldsFuncSeq(names, func(r rune) bool { return r == ',' }) {
		i := slices.IndexFunc(overlay.All(), func(f overlay.Fault) bool { return f.Name == name })
		if i < 0 {
			return nil, fmt.Errorf("no planted fault is called %q; the files in sim/internal/overlay have their names", name)
		}
		chosen = append(chosen, overlay.All()[i])
	}
	return chosen, nil
}

// failsTest runs a unit test with the player's overlay, and with one planted fault or none.
func (p player) failsTest(ctx context.Context, pkg, test, fault string) bool {
	cmd := p.goCommand(ctx, "test", "-vet=off", "-count=1", "-run=^"+test+"$", pkg)
	cmd.Env = append(cmd.Env, overlay.SwitchVariable+"="+fault, "GREGOR_TEST_FULL=1")
	out, err := cmd.Output()
	return err != nil && strings.Contains(string(out), "--- FAIL: "+test)
}

// benchmark searches for each planted fault and prints a table. A finding counts only if its seed passes without the fault.
// The fault changes the course of the run, which may lead to another bug. So the finding must also be one of its symptoms.
func (p player) benchmark(ctx context.Context, faults []overlay.Fault) error {
	fmt.Fprintln(os.Stdout, "| fault | mended in | seeds | CPU seconds | finding |\n|---|---|--:|--:|---|")
	mended, found := p, 0
	mended.plant = ""
	for _, f := range faults {
		if p.plant, p.budget = f.Name, mended.budget; !f.IsJudged() {
			p.budget = 0
		}
		verdict := ""
		sum := p.search(ctx, func(r result) bool {
			if control := mended.play(ctx, r.seed); control.finding != "" {
				fmt.Fprintf(os.Stderr, "seed %d fails without a planted fault: %s\n", r.seed, control.finding)
				return false
			}
			if !f.Explains(r.finding) {
				fmt.Fprintf(os.Stderr, "seed %d fails with %s, but not by its symptom: %s\n", r.seed, f.Name, r.finding)
				return false
			}
			if err := p.save(r); err != nil {
				fmt.Fprintln(os.Stderr, err)
			}
			found++
			verdict = fmt.Sprintf("seed %d: %s", r.seed, strings.ReplaceAll(r.finding, "\n", "; "))
			return true
		})
		if pkg, test, ok := f.UnitTest(); verdict == "" && ok && p.failsTest(ctx, pkg, test, f.Name) && !p.failsTest(ctx, pkg, test, "") {
			verdict, found = fmt.Sprintf("no seed, but %s of %s fails", test, pkg), found+1
		}
		if err := ctx.Err(); err != nil {
			return err
		}
		fmt.Fprintf(os.Stdout, "| %s | %s | %d | %.1f | %s |\n", f.Name, f.Mend, sum.seeds, sum.cpu.Seconds(), cmp.Or(verdict, "not found"))
	}
	fmt.Fprintf(os.Stdout, "\n%d of %d found\n", found, len(faults))
	return nil
}
