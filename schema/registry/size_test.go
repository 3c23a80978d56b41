package registry

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
)

func TestOnlyTheLimitOfAvroCanBeRaised(t *testing.T) {
	doc := `{"type":"string","doc":"` + strings.Repeat("x", 2<<20) + `"}`
	for _, tc := range []struct {
		kind, text string
		limit      int
		want       string
	}{
		{Avro, doc, 3 << 20, ""},
		{Avro, doc, 2 << 20, "2097152 are allowed"},
		{JSON, doc, 3 << 20, "1048576 are allowed"},
	} {
		err := (&Draft{Content: Content{Type: tc.kind, Text: tc.text}, MaxAvroBytes: tc.limit}).checkSize()
		if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s %.30s with a limit of %d bytes: %v, want %q", tc.kind, tc.text, tc.limit, err, tc.want)
		}
	}
}

// FuzzMeasureAvro compares with encoding/json.
func FuzzMeasureAvro(f *testing.F) {
	for _, seed := range []string{`{"a": [1, {"b": null}], "c": "\" /* \\"}`, `"\u00e9 \\u"`, `/* `, `// `, `"\`, `"\u1`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		size := measureAvro(text)
		var compact bytes.Buffer
		if json.Compact(&compact, []byte(text)) != nil {
			return
		}
		if size > compact.Len() || size < compact.Len()-5*strings.Count(text, `\u`) {
			t.Errorf("%q measures %d, and is %q", text, size, &compact)
		}
		if commented := measureAvro(`/* " */ ` + text + ` // "`); commented != size {
			t.Errorf("%q measures %d, and %d with comments", text, size, commented)
		}
	})
}
