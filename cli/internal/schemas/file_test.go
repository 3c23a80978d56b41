package schemas

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/sr"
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

func TestSyntaxErrorHasALine(t *testing.T) {
	const start = "/* a\ncomment */ {\"doc\": \"http://x\", // another\n"
	for end, want := range map[string]int{`"type": "shop.Money"}`: 0, "}": 3} {
		if line := invalidLine(sr.Schema{Schema: start + end}); line != want {
			t.Errorf("%s: line %d, want %d", end, line, want)
		}
	}
}
