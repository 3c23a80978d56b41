package doctor

import (
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/internal/incident"
)

func TestDeniedTopicGetsCommandsWithRealOperations(t *testing.T) {
	const write, read = "gregor acl create --topic=pay --operation write User:hr", "gregor acl create --topic=pay --operation read User:hr"
	denial := incident.Incident{Kind: "TOPIC_AUTHORIZATION_FAILED", Topic: "pay", Principal: "User:hr"}
	for request, want := range map[string][]string{"Produce": {write}, "Fetch": {read}, "Metadata": {write, read}} {
		sum := &incidentSum{Incident: denial, requests: []string{request}}
		var got []string
		for _, step := range new(exam).reportError(diagnosis.Warning, sum, adviceFor(denial.Kind, request)).Steps() {
			got = append(got, step.Command.String())
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", request, got, want)
		}
	}
}
