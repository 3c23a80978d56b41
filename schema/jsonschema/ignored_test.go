package jsonschema

import "testing"

func TestDependenciesAfterDraft7(t *testing.T) {
	const (
		draft7, later = `{`, `{"$schema":"https://json-schema.org/draft/2020-12/schema",`
		names, schema = `:{"a":["b"]}}`, `:{"a":{"required":["b"]}}}`
	)
	for _, tc := range []struct {
		writer, reader string
		reads          bool
	}{
		{later + `"dependencies"` + names, later + `"dependentRequired"` + names, false},
		{later + `"dependencies"` + schema, later + `"dependentSchemas"` + schema, false},
		{later + `"dependencies"` + names, draft7 + `"dependencies"` + names, false},
		{later + `"maxLength":1,"dependencies"` + names, later + `"dependencies"` + names, true},
		{draft7 + `"dependencies"` + names, later + `"dependencies"` + names, true},
		{draft7 + `"dependencies"` + schema, later + `"dependentSchemas"` + schema, true},
	} {
		writer, err := Format{}.Parse(tc.writer, nil)
		if err != nil {
			t.Fatal(err)
		}
		reader, err := Format{}.Parse(tc.reader, nil)
		if err != nil {
			t.Fatal(err)
		}
		if why := reader.Incompatible(writer); (len(why) == 0) != tc.reads {
			t.Errorf("%s after %s: %q", tc.reader, tc.writer, why)
		}
	}
}
