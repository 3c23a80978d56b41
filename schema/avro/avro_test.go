package avro

import (
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/gregor-broker/gregor/schema/registry"
)

func parse(t *testing.T, text string, refs ...registry.Reference) *Schema {
	t.Helper()
	s, err := Format{}.Parse(text, refs)
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return s.(*Schema)
}

// The texts are those that Java's Avro 1.12 writes (Schema.toString).
func TestCanonical(t *testing.T) {
	for _, tc := range []struct{ text, want, normal string }{
		{`"string"`, `"string"`, ``},
		{` { "type" : "string" } `, `"string"`, ``},
		{`["null", {"type": "long", "logicalType": "timestamp-millis"}]`, `["null",{"type":"long","logicalType":"timestamp-millis"}]`, ``},
		{
			`{"fields":[{"type":"int","name":"a","default":1,"doc":"","order":"ascending"},{"name":"b","type":["null","a.b.R"],"default":null,"order":"descending"}],
			  "z":1,"name":"a.b.R","doc":"é<\"\\\u0001","type":"record","aliases":["a.b.Old","x.Older","Other"],"a":[true]}`,
			`{"type":"record","name":"R","namespace":"a.b","doc":"é<\"\\\u0001","fields":[{"name":"a","type":"int","doc":"","default":1},` +
				`{"name":"b","type":["null","R"],"default":null,"order":"descending"}],"z":1,"a":[true],"aliases":["Old","x.Older","Other"]}`,
			`{"type":"record","name":"a.b.R","doc":"é<\"\\\u0001","fields":[{"name":"a","type":"int","doc":"","default":1},` +
				`{"name":"b","type":["null","a.b.R"],"default":null,"order":"descending"}],"a":[true],"z":1,"aliases":["a.b.Old","x.Older","a.b.Other"]}`,
		},
		{
			`{"type":"record","name":"R","namespace":"n","fields":[{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"],"default":"A"}},
			  {"name":"f","type":{"name":"F","type":"fixed","size":4,"namespace":"o"}},{"name":"m","type":{"values":"E","type":"map"}},{"name":"g","type":"o.F"}]}`,
			`{"type":"record","name":"R","namespace":"n","fields":[{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"],"default":"A"}},` +
				`{"name":"f","type":{"type":"fixed","name":"F","namespace":"o","size":4}},{"name":"m","type":{"type":"map","values":"E"}},{"name":"g","type":"o.F"}]}`,
			`{"type":"record","name":"n.R","fields":[{"name":"e","type":{"type":"enum","name":"n.E","symbols":["A","B"],"default":"A"}},` +
				`{"name":"f","type":{"type":"fixed","name":"o.F","size":4}},{"name":"m","type":{"type":"map","values":"n.E"}},{"name":"g","type":"o.F"}]}`,
		},
	} {
		s := parse(t, tc.text)
		if s.Canonical() != tc.want {
			t.Errorf("%s\n got %s\nwant %s", tc.text, s.Canonical(), tc.want)
		}
		if tc.normal == "" {
			tc.normal = tc.want
		}
		if s.Normalized() != tc.normal {
			t.Errorf("%s, normalized\n got %s\nwant %s", tc.text, s.Normalized(), tc.normal)
		}
		checkStable(t, s)
	}
}

// checkStable has the texts of a schema mean the same and stay as they are.
func checkStable(t *testing.T, s *Schema, refs ...registry.Reference) {
	t.Helper()
	again := parse(t, s.Canonical(), refs...)
	if again.Canonical() != s.Canonical() || again.Normalized() != s.Normalized() {
		t.Errorf("%s becomes %s, and normalized %s", s.Canonical(), again.Canonical(), again.Normalized())
	}
	// Normalizing moves a type without a namespace into the one around it. Stored ids depend on that.
	if !strings.Contains(s.Canonical(), `"namespace":""`) {
		if normal := parse(t, s.Normalized(), refs...); normal.Normalized() != s.Normalized() {
			t.Errorf("normalized %s becomes %s", s.Normalized(), normal.Normalized())
		}
	}
	if problems := append(s.Incompatible(again), again.Incompatible(s)...); len(problems) > 0 {
		t.Errorf("%s is not compatible with itself: %q", s.Canonical(), problems)
	}
}

func TestReferences(t *testing.T) {
	id := &registry.Source{Text: `{"type":"fixed","name":"a.ID","size":2}`}
	user := &registry.Source{
		Text:       `{"type":"record","name":"User","namespace":"a","fields":[{"name":"id","type":"ID"},{"name":"kind","type":{"type":"enum","name":"Kind","symbols":["X"]}}]}`,
		References: []registry.Reference{{Name: "a.ID", Source: id}},
	}
	refs := []registry.Reference{{Name: "a.User", Source: user}, {Name: "a.ID", Source: id}}
	s := parse(t, `{"type":"record","name":"Order","namespace":"a","fields":[{"name":"k","type":"a.Kind"},{"name":"by","type":"a.User"},{"name":"id","type":"ID"}]}`, refs...)
	if want := `{"type":"record","name":"Order","namespace":"a","fields":[{"name":"k","type":"Kind"},{"name":"by","type":"User"},{"name":"id","type":"ID"}]}`; s.Canonical() != want {
		t.Errorf("canonical %s", s.Canonical())
	}
	checkStable(t, s, refs...)
	whole, ok := s.InFormat("resolved")
	want := `{"type":"record","name":"Order","namespace":"a","fields":[{"name":"k","type":{"type":"enum","name":"Kind","symbols":["X"]}},` +
		`{"name":"by","type":{"type":"record","name":"User","fields":[{"name":"id","type":{"type":"fixed","name":"ID","size":2}},{"name":"kind","type":"Kind"}]}},{"name":"id","type":"ID"}]}`
	if !ok || whole != want {
		t.Errorf("resolved\n got %s\nwant %s", whole, want)
	}
	if problems := parse(t, whole).Incompatible(s); len(problems) > 0 {
		t.Errorf("not compatible with itself without references: %q", problems)
	}
	if _, err := (Format{}).Parse(s.Canonical(), refs[:1]); err != nil {
		t.Errorf("what a reference refers to is there, too: %v", err)
	}
	if _, err := (Format{}).Parse(s.Canonical(), nil); err == nil {
		t.Error("accepted without its references")
	}
}

func TestIncompatible(t *testing.T) {
	record := func(fields string) string { return `{"type":"record","name":"R","fields":[` + fields + `]}` }
	a, b := `{"name":"a","type":"int"}`, `{"name":"b","type":"string","default":""}`
	for _, tc := range []struct {
		name, reader, writer string
		why                  string // "" if it can be read
	}{
		{"the same", record(a), record(a), ""},
		{"a new field with a default", record(a + "," + b), record(a), ""},
		{"a new field without", record(a + `,{"name":"b","type":"string"}`), record(a), "no default"},
		{"a new field that may be null without", record(a + `,{"name":"b","type":["null","string"]}`), record(a), "no default"},
		{"one in long form", record(a + `,{"name":"b","type":[{"type":"null"},"string"]}`), record(a), "no default"},
		{"one that is always null", record(a + `,{"name":"b","type":["null"]}`), record(a), "no default"},
		{"one with a default", record(a + `,{"name":"b","type":["null","string"],"default":null}`), record(a), ""},
		{"a field that may be null now", record(`{"name":"a","type":["null","int"]}`), record(a), ""},
		{"a field less", record(a), record(a + "," + b), ""},
		{"wider numbers", `"double"`, `"int"`, ""},
		{"narrower numbers", `"int"`, `"long"`, "incompatible"},
		{"text and bytes", `"bytes"`, `"string"`, ""},
		{"a name by its alias", `{"type":"record","name":"S","aliases":["R"],"fields":[]}`, record(a), ""},
		{"another name", `{"type":"record","name":"S","fields":[]}`, record(a), "names"},
		{"more of a union", `["null","int"]`, `"int"`, ""},
		{"less of a union", `"int"`, `["null","int"]`, "null"},
		{"a symbol less", `{"type":"enum","name":"E","symbols":["A"]}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, "B"},
		{"a symbol less with a default", `{"type":"enum","name":"E","symbols":["A"],"default":"A"}`, `{"type":"enum","name":"E","symbols":["A","B"]}`, ""},
		{
			"more digits", `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`,
			`{"type":"bytes","logicalType":"decimal","precision":4,"scale":2}`, "",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got := strings.Join(parse(t, tc.reader).Incompatible(parse(t, tc.writer)), "; ")
			if (got == "") != (tc.why == "") || !strings.Contains(got, tc.why) {
				t.Errorf("%q, want %q", got, tc.why)
			}
		})
	}
}

func TestRefused(t *testing.T) {
	for name, text := range map[string]string{
		"nothing": " ", "no JSON": `{"type"`, "more than one": `"int" "int"`, "unknown type": `"integer"`, "no name": `{"type":"record","fields":[]}`,
		"long name": `{"type":"fixed","size":1,"name":"F","namespace":"` + strings.Repeat("n", longestName) + `"}`,
		"deep":      strings.Repeat(`{"type":"array","items":`, 5000) + `"int"` + strings.Repeat("}", 5000),
		"twice":     `[{"type":"fixed","name":"F","size":1},{"type":"fixed","name":"F","size":2}]`,
	} {
		if _, err := (Format{}).Parse(text, nil); err == nil || strings.HasPrefix(err.Error(), "avro") || len(err.Error()) > 500 {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestJSON(t *testing.T) {
	s := parse(t, `{"type":"record","name":"R","fields":[{"name":"a","type":["null","string"]},{"name":"t","type":{"type":"int","logicalType":"date"}}]}`)
	payload, err := libraryOf(t, s).Encode(map[string]any{"a": "<é>", "t": 3})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := s.JSON(payload); err != nil || string(got) != `{"a":"<é>","t":"1970-01-04"}` {
		t.Errorf("%s, %v", got, err)
	}
	for _, bad := range [][]byte{nil, payload[:2], append(payload, 0)} {
		if got, err := s.JSON(bad); err == nil {
			t.Errorf("%x is %s", bad, got)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add(`/* c */ {"type":"record","name":"R","fields":[{"name":"a","type":{"type":"fixed","name":"F","size":1}},{"name":"b","aliases":["a"],"type":{"type":"fixed","name":"F","size":1}}]} // d`)
	f.Add(`{"type":"record","name":"a.R","doc":"d","fields":[{"name":"a","type":["null","R"],"default":null}]}`)
	f.Add(`{"type":"enum","name":"E","namespace":"n","symbols":["A"],"default":"A","aliases":["x.Y"],"p":{"q":[1e3]}}`)
	f.Add(`[{"type":{"type":"int"},"logicalType":"date"},{"type":"map","values":"bytes"}]`)
	f.Fuzz(func(t *testing.T, text string) {
		s, err := Format{}.Parse(text, nil)
		if err != nil {
			return
		}
		checkStable(t, s.(*Schema))
		_, _ = s.(*Schema).JSON([]byte(text))
	})
}

// libraryOf is the schema in another implementation, to compare payloads with.
func libraryOf(t interface{ Fatal(...any) }, s *Schema) *avro.Schema {
	text, _ := s.InFormat("resolved")
	parsed, err := avro.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}
