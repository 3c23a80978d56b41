package excuse

import (
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// An excuse belongs to the last check before it in its file.
func TestTableHasExactlyTheExcusesOfTheJudges(t *testing.T) {
	used := map[Run]bool{}
	names, _ := filepath.Glob("../*/*.go")
	for _, name := range names {
		source, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		var run Run
		for _, call := range regexp.MustCompile(`\b(Check|Unless)\("([^"]+)"`).FindAllStringSubmatch(string(source), -1) {
			if call[1] == "Check" {
				run = Check(call[2])
			} else {
				used[run.Unless(call[2], true)] = true
			}
		}
	}
	for check, name := range rows {
		if !used[Run{check, name}] {
			t.Errorf("no judge of %q has the excuse %q", check, name)
		}
		delete(used, Run{check, name})
	}
	if len(used) > 0 {
		t.Errorf("excuses.tsv lacks %v", used)
	}
}

func TestCountsOfSeedsAddUp(t *testing.T) {
	clear(Counted)
	judged := Check("P2, P12 once and in order").Unless("trimmed log", false)
	excused := judged.Unless("trimmed log", true).Unless("forgotten producer", true)
	if !judged.Fails(true) || judged.Fails(false) || excused.Fails(false) || excused.Filter(errors.ErrUnsupported) != nil {
		t.Error("only a violation without an excuse is a finding")
	}
	Check("strict").Fails(false)
	var trace, out strings.Builder
	Counted.Trace(&trace)
	sum := Counts{}
	for line := range strings.Lines(trace.String() + "settled\n" + trace.String()) {
		sum.Add(line)
	}
	if sum.Print(&out); !regexp.MustCompile(`in order +8 +50.0 %  trimmed log 4 \(2\)\n(?s:.*)strict +2 +0.0 %`).MatchString(out.String()) {
		t.Errorf("got\n%s", &out)
	}
}
