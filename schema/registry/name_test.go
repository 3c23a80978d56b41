package registry

import (
	"strings"
	"testing"
)

func TestNamesOfRulesAndKeys(t *testing.T) {
	for name, want := range map[string]bool{
		"a": true, "_a-1": true, strings.Repeat("ä", 64): true,
		"": false, "1a": false, "-a": false, "a b": false, "a\n": false, "a\xff": false, strings.Repeat("a", 65): false,
	} {
		if got := isName(name, 64); got != want {
			t.Errorf("isName(%q) = %v", name, got)
		}
	}
}
