package doctor

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
)

func TestSymptomsFollowTheirCauseAndGetItsCure(t *testing.T) {
	const warning, note = diagnosis.Warning, diagnosis.Note
	type findings = []diagnosis.Finding
	orders := []string{"orders"}
	for name, c := range map[string]struct {
		found findings
		// want has each finding's kind, and after a slash the kind whose cure it has.
		want string
	}{
		"the cause comes first": {
			findings{{Kind: kindKeepsClosing, Group: "a", Severity: warning}, {Kind: "group-stuck", Group: "a", Severity: warning}},
			"group-stuck/group-stuck keeps-closing/group-stuck",
		},
		"a note explains no problem": {
			findings{{Kind: kindKeepsClosing, Group: "a", Severity: warning}, {Kind: "group-stuck", Group: "a", Severity: note}},
			"keeps-closing/keeps-closing group-stuck/group-stuck",
		},
		"another group": {
			findings{{Kind: kindKeepsClosing, Group: "a", Severity: note}, {Kind: "group-stuck", Group: "b", Severity: note}},
			"keeps-closing/keeps-closing group-stuck/group-stuck",
		},
		"a chain has one cause": {
			findings{
				{Kind: kindSlowRebalance, Group: "a", Severity: warning},
				{Kind: kindKeepsClosing, Group: "a", Severity: note},
				{Kind: "group-stuck", Group: "a", Severity: note},
			},
			"slow-rebalance/slow-rebalance keeps-closing/slow-rebalance group-stuck/slow-rebalance",
		},
		"hidden names are not equal": {
			findings{{Kind: "PRODUCER_FENCED", Severity: note}, {Kind: "TRANSACTION_TIMED_OUT", Severity: note}},
			"PRODUCER_FENCED/PRODUCER_FENCED TRANSACTION_TIMED_OUT/TRANSACTION_TIMED_OUT",
		},
		"only the same reader": {
			findings{
				{Kind: "OFFSET_OUT_OF_RANGE", Application: "crm", Topics: orders, Severity: note},
				{Kind: "OFFSET_OUT_OF_RANGE", Application: "etl", Topics: orders, Severity: note},
				{Kind: kindOvertaken, Application: "etl", Topics: orders, Severity: note},
			},
			"OFFSET_OUT_OF_RANGE/OFFSET_OUT_OF_RANGE overtaken/overtaken OFFSET_OUT_OF_RANGE/overtaken",
		},
		"the loss has happened": {
			findings{
				{Kind: "OFFSET_OUT_OF_RANGE", Application: "etl", Topics: orders, Severity: warning},
				{Kind: kindNearRetention, Application: "etl", Topics: orders, Severity: note},
			},
			"OFFSET_OUT_OF_RANGE/OFFSET_OUT_OF_RANGE near-retention/OFFSET_OUT_OF_RANGE",
		},
	} {
		var found []*finding
		for _, f := range c.found {
			f.Cure = f.Kind
			found = append(found, &finding{Finding: f})
		}
		var got []string
		for _, f := range explain(found) {
			got = append(got, fmt.Sprint(f.Kind, "/", f.Cure))
		}
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %v, want %s", name, got, c.want)
		}
	}
}

// explain would lose the symptoms of a finding that becomes a symptom itself.
func TestNoCauseIsASymptomInALaterRow(t *testing.T) {
	for i, row := range explanations {
		for _, later := range explanations[i:] {
			if slices.Contains(later.symptoms, row.cause) {
				t.Errorf("the row of %s must come before that of %s", later.cause, row.cause)
			}
		}
	}
}
