package lint

import (
	"encoding/json"
	"testing"
)

// TestCanBeInstalled: go install PATH@VERSION refuses a module with such directives.
func TestCanBeInstalled(t *testing.T) {
	out := goOutput(t, "mod", "edit", "-json", "go.mod")
	var mod struct{ Replace, Exclude []any }
	if err := json.Unmarshal(out, &mod); err != nil {
		t.Fatal(err)
	}
	if len(mod.Replace)+len(mod.Exclude) > 0 {
		t.Errorf("go.mod replaces %v and excludes %v", mod.Replace, mod.Exclude)
	}
}
