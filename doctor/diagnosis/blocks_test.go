package diagnosis

import (
	"fmt"
	"testing"
)

func TestBlocksKeepUnrelatedApplicationsApart(t *testing.T) {
	stopped := func(group string, lag int64) Finding {
		return Finding{Check: "group-no-members", Kind: "empty", Severity: Note, Group: group, Lag: lag, Summary: "Group " + group}
	}
	var got []string
	for _, b := range Blocks([]Finding{
		{Severity: Warning, Application: "10.0.0.1", Topics: []string{"images"}, Summary: "Too large (topic images)"},
		{Severity: Warning, Application: "10.0.0.1", TransactionalID: "export", Summary: "Timed out (transactional.id export)"},
		{Check: "group-retention", Severity: Warning, Application: "etl", Group: "etl", Topics: []string{"clicks"}, Summary: "Overtaken", ID: 3},
		{Check: "group-retention", Severity: Warning, Application: "etl", Topics: []string{"clicks"}, Summary: "Out of range", CausedBy: 3},
		stopped("job-17", 2), stopped("job-18", 1), stopped("team-2-billing", 9), stopped("team-2-fraud", 8),
		stopped("s3archiver", 7), stopped("neo4jsink", 6),
		{Severity: Note, Summary: "No name"},
		{Severity: Note, Summary: "No name either"},
	}) {
		got = append(got, fmt.Sprint(b.Name, "+", b.Cause().SimilarCount()))
	}
	if want := "[images+0 export+0 etl+0 team-2-billing+0 team-2-fraud+0 s3archiver+0 neo4jsink+0 job-17+1 +0 +0]"; fmt.Sprint(got) != want {
		t.Errorf("got %v, want %s", got, want)
	}
}

func TestFindingIsAboutTheNamesInItsFields(t *testing.T) {
	f := Finding{Group: "a b", Topics: []string{"emials"}, ClientIDs: []string{"crm-1"}, Principal: "User:ann", Summary: "A consumer fails"}
	for name, want := range map[string]bool{"a b": true, "emials": true, "crm-1": true, "ann": true, "User:ann": true, "consumer": false} {
		if f.IsAbout(name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}
