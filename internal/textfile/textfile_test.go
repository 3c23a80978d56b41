package textfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestWhatEachReaderAccepts(t *testing.T) {
	readers := []func(string) (string, error){
		func(path string) (string, error) { data, err := Bytes(path); return string(data), err }, Read, Secret,
	}
	large := strings.Repeat("a", maxSecretBytes+1)
	for name, c := range map[string]struct {
		saved, want string
		// accepting counts the readers that accept the file.
		accepting int
		fault     string
	}{
		"empty":      {"", "", 3, ""},
		"mark":       {"\ufeff ä \r\n", " ä \r\n", 3, ""},
		"UTF-16":     {"\xff\xfe\xe4\x00", "ä", 3, ""},
		"ISO-8859-1": {"a\n\xe4", "a\n\xe4", 2, "line 2 is not UTF-8"},
		"large":      {large, large, 2, "larger than 4 MiB"},
		"NUL":        {"a\x00", "a\x00", 1, "NUL bytes"},
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(c.saved), 0o600); err != nil {
			t.Fatal(err)
		}
		for i, read := range readers {
			got, err := read(path)
			rejected := strings.HasPrefix(fmt.Sprint(err), path) && strings.Contains(fmt.Sprint(err), c.fault)
			if i < c.accepting && (err != nil || got != c.want) || i >= c.accepting && !rejected {
				t.Errorf("%s, reader %d: %.20q, %v", name, i, got, err)
			}
		}
	}
}
