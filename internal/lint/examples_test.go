package lint

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// TestCopiesOfExamplesAreTheSame compares the first examples of docs/testing.md with their copies.
// `make sdk` runs the Python example from that page, and the tests of brokertest run the copy in Go.
func TestCopiesOfExamplesAreTheSame(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(root(t), name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	for language, copies := range map[string][]string{"python": {"README.md"}, "go": {"brokertest/manual_test.go"}} {
		_, rest, found := strings.Cut(read("docs/testing.md"), "```"+language+"\n")
		example, _, _ := strings.Cut(rest, "```")
		for _, name := range copies {
			if !found || !strings.Contains(read(name), example) {
				t.Errorf("%s lacks the first %s example of docs/testing.md:\n%s", name, language, example)
			}
		}
	}
}
