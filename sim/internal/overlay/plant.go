package overlay

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// SwitchVariable is the environment variable that names the planted fault that is on.
const SwitchVariable = "GREGOR_PLANTED"

// Fault is a bug that gregor or another broker had.
type Fault struct {
	Name string
	// Mend is the commit that fixed the bug and describes it, or the public bug report.
	Mend string
	// symptom is a regular expression for the findings that it can cause. It is empty if no judge looks for the fault.
	symptom string
	// test is the package and the name of a unit test that fails with the fault, such as "./metadata TestAllDisksStall", or empty.
	test string
	// edits put it back. In their new text, PLANTED is true while the fault is on.
	edits []edit
}

// All lists the faults that can be planted.
func All() []Fault {
	return slices.Concat(Faults, Reported, Traps, Seams, Coordinators, Bucket, Rules, Journal, JournalSlips)
}

// Explains tells whether the fault can cause a finding.
func (f Fault) Explains(finding string) bool {
	return f.IsJudged() && regexp.MustCompile(f.symptom).MatchString(finding)
}

// IsJudged tells whether a search can find the fault.
func (f Fault) IsJudged() bool { return f.symptom != "" }

// UnitTest names a test that finds the fault, if one is known.
func (f Fault) UnitTest() (pkg, name string, ok bool) { return strings.Cut(f.test, " ") }

var packageClause = regexp.MustCompile(`(?m)^package \w+`)

// Plant puts all faults into the module at root.
func (o Overlay) Plant(root string) error {
	var errs []error
	for _, f := range All() {
		for _, e := range f.edits {
			e.to = strings.ReplaceAll(e.to, "PLANTED", fmt.Sprintf("(plantedFault == %q)", f.Name))
			name, err := o.apply(root, e)
			if err != nil {
				errs = append(errs, fmt.Errorf("the planted fault %s no longer fits; adapt it in sim/internal/overlay: %w", f.Name, err))
				continue
			}
			o[filepath.Join(filepath.Dir(name), "planted.go")] = fmt.Sprintf(
				"%s\n\nimport \"os\"\n\nvar plantedFault = os.Getenv(%q)\n", packageClause.FindString(o[name]), SwitchVariable)
		}
	}
	return errors.Join(errs...)
}

// unless makes a condition in a package false while the fault is on.
func unless(pkg, condition string) edit {
	return edit{pkg + "/*.go", condition, "(!PLANTED && (" + condition + "))"}
}

// after runs statements behind some text of a package while the fault is on.
func after(pkg, text, statements string) edit {
	return edit{pkg + "/*.go", text, text + "; if PLANTED { " + statements + " };"}
}

// without leaves out a statement of a package while the fault is on.
func without(pkg, statement string) edit {
	return edit{pkg + "/*.go", statement, "if !PLANTED { " + statement + " }"}
}
