package lint

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// goOutput runs the go command at the top of the module.
func goOutput(t *testing.T, args ...string) []byte {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("go", args...)
	cmd.Dir = root(t)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%v: %v\n%s", cmd, err, &stderr)
	}
	return out
}

// If a package has internal tests, and its external tests import a package above it, Go compiles every package between the two again.
func TestFewPackagesAreCompiledAgainForTests(t *testing.T) {
	testutil.OnlyInFull(t, "reads all code of the module")
	const limit = 10
	var again []string
	variants := goOutput(t, "list", "-test", "-deps", "-f", "{{if .ForTest}}{{.ForTest}} {{.ImportPath}}{{end}}", "./...")
	for line := range strings.Lines(string(variants)) {
		fields := strings.Fields(line)
		tested, compiled := fields[0], fields[1]
		if strings.TrimSuffix(compiled, "_test") != tested {
			again = append(again, compiled+" for "+tested)
		}
	}
	if len(again) > limit {
		t.Errorf("%d packages are compiled again for the tests of others, and the limit is %d. Move the external tests to tests/cluster:\n%s",
			len(again), limit, strings.Join(again, "\n"))
	}
}

// A second version of a module is downloaded and compiled again, with everything that imports it.
func TestModulesRequireTheSameVersions(t *testing.T) {
	type requirement struct{ file, version string }
	first := map[string]requirement{}
	for _, file := range []string{"go.mod", "compat-tests/go.mod", "bench/go.mod"} {
		// go test reuses a result unless a file that the test itself has looked at changes.
		if _, err := os.Stat(filepath.Join(root(t), file)); err != nil {
			t.Fatal(err)
		}
		var mod struct {
			Require []struct{ Path, Version string }
		}
		if err := json.Unmarshal(goOutput(t, "mod", "edit", "-json", file), &mod); err != nil {
			t.Fatal(err)
		}
		for _, required := range mod.Require {
			other, seen := first[required.Path]
			if !seen {
				first[required.Path] = requirement{file, required.Version}
			} else if other.version != required.Version {
				t.Errorf("%s has %s in %s, but %s in %s. Raise the lower version with go get.", required.Path, other.version, other.file, required.Version, file)
			}
		}
	}
}
