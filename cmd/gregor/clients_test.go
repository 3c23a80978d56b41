package main

import (
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/cli/kafka"
)

// TestLinksAreTools: a link that is called like one of Kafka's tools is that tool.
func TestLinksAreTools(t *testing.T) {
	for program, want := range map[string][]string{
		"gregor":                        {"--list"},
		"/usr/bin/kafka-topics":         {"kafka-topics", "--list"},
		"/opt/kafka/bin/kafka-acls.sh":  {"kafka-acls", "--list"},
		"/opt/kafka/bin/kafka-other.sh": {"--list"},
	} {
		if got := calledAs([]string{program, "--list"}); !slices.Equal(got, want) {
			t.Errorf("%s runs gregor %q, want %q", program, got, want)
		}
	}
	root := newRootCommand()
	addClients(root)
	for _, name := range kafka.Names() {
		if cmd, _, err := root.Find([]string{name, "--list"}); err != nil || cmd.Name() != name {
			t.Errorf("gregor %s is %v (%v)", name, cmd, err)
		}
	}
}

func TestSchemaCheckTellsAFailureFromABadSchema(t *testing.T) {
	t.Parallel()
	for response, want := range map[string]int{`{"is_compatible":true}`: 0, `{"is_compatible":false}`: 1, `{}`: 2} {
		registry := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, response) }))
		defer registry.Close()
		if _, said, code := run(t, "../../cli/short/testdata/schemas", nil, "schema", "check", "s", "order.avsc", "--registry", registry.URL); code != want {
			t.Errorf("%s: exit code %d, %s", response, code, said)
		}
	}
}
