package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestGoExamplesHaveCompiledCopies compares the manual's examples of gregor's Go API with the copies that tests run.
func TestGoExamplesHaveCompiledCopies(t *testing.T) {
	read := func(name string) string {
		text, err := os.ReadFile(filepath.Join(root(t), name))
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	withoutLayout := func(code string) string { return strings.Join(strings.Fields(code), " ") }
	goBlock := regexp.MustCompile("(?s)```go\n(?:import )?(.*?)```")
	for page, copies := range map[string]string{"docs/testing.md": "brokertest/manual_test.go", "docs/go-packages.md": "node/example_test.go"} {
		examples := goBlock.FindAllStringSubmatch(read(page), -1)
		if len(examples) == 0 {
			t.Errorf("%s has no Go example", page)
		}
		for _, example := range examples {
			if !strings.Contains(withoutLayout(read(copies)), withoutLayout(example[1])) {
				t.Errorf("%s lacks this Go example of %s:\n%s", copies, page, example[1])
			}
		}
	}
}
