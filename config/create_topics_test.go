package config

import (
	"slices"
	"testing"
)

func FuzzParseCreateTopics(f *testing.F) {
	f.Add("a:3:1:compact, delete:segment.ms=7,b::::cleanup.policy=delete,compact,delete:3")
	f.Fuzz(func(t *testing.T, raw string) {
		first := parseCreateTopics(raw)
		if again := parseCreateTopics(first.Raw); !slices.Equal(again.list, first.list) {
			t.Errorf("%q has the entries %q, and its text %q has %q", raw, first.list, first.Raw, again.list)
		}
	})
}
