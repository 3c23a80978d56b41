package schemas

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestTypeOfAJSONFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "schema.json")
	for text, want := range map[string]string{
		"\ufeff{\"type\":\"record\"}\r\n": "AVRO <nil>",
		`{"properties":{}}`:               "JSON <nil>",
		`{"type":"string"}`:               "--type",
		"{\"type\":\"record\",\n}":        "line 2: invalid character",
		"{":                               "line 1: unexpected end",
		"\n":                              "is empty",
	} {
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := ReadFile(path, ""); !strings.Contains(fmt.Sprint(s.Type, err), want) {
			t.Errorf("%q: %v, %v", text, s.Type, err)
		}
	}
}
