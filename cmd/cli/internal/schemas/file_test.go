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
	if err := syntaxError(sr.Schema{Schema: start + `"type": "shop.Money"}`}); err != nil {
		t.Error(err)
	}
	if err := syntaxError(sr.Schema{Schema: start + "}"}); err == nil || !strings.HasPrefix(err.Error(), "line 3: ") {
		t.Error(err)
	}
}
