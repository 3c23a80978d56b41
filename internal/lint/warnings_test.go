package lint

import (
	"go/scanner"
	"go/token"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// writingCode is the code that decides what produce, copy, consume -g and group reset write or commit.
var writingCode = []string{
	"admin/recordjson/*.go", "cli/internal/schemas/*.go", "cli/producer*.go", "cli/reader*.go",
	"cli/short/consume_group.go", "cli/short/consume_read.go", "cli/short/copy*.go", "cli/short/group_reset*.go",
	"cli/short/produce*.go",
}

// TestCommandsThatWriteHaveNoWarnings exists because a warning beside the exit code 0 reaches no script.
func TestCommandsThatWriteHaveNoWarnings(t *testing.T) {
	for _, pattern := range writingCode {
		paths, err := filepath.Glob(filepath.Join("..", "..", pattern))
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s matches no file: %v", pattern, err)
		}
		for _, path := range slices.DeleteFunc(paths, func(path string) bool { return strings.HasSuffix(path, "_test.go") }) {
			src, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			for _, found := range warningsIn(src) {
				t.Errorf("%s has %s: return an error that names the cause, or remove the cause", path, found)
			}
		}
	}
}

// warningsIn returns the strings that speak of a warning, and the names that do, which finds the calls of helpers in other files.
func warningsIn(src []byte) (found []string) {
	var s scanner.Scanner
	s.Init(token.NewFileSet().AddFile("", -1, len(src)), src, nil, 0)
	for _, kind, text := s.Scan(); kind != token.EOF; _, kind, text = s.Scan() {
		if strings.Contains(strings.ToLower(text), "warn") {
			found = append(found, text)
		}
	}
	return found
}

func TestWarningsAreFound(t *testing.T) {
	got := warningsIn([]byte(`fmt.Fprintln(out, "Warning: old"); p.warnIfTimestamp(out); return errors.New("old") // no warning`))
	if want := []string{`"Warning: old"`, "warnIfTimestamp"}; !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}
