package jsontree

import (
	"encoding/json"
	"reflect"
	"testing"
)

// FuzzParse wants the tree of Read, and an error where Read or encoding/json has one.
func FuzzParse(f *testing.F) {
	for _, text := range []string{
		` {"b": 1.50, "a": [null, "x\n\ud800", {}, [], false], "b": {"c": true}} `, "\"\xff\"", `[[[1]]]`, `[[[[]]]]`, `[[[[1]]]]`,
		`1 2`, `{1:2}`, `{"a"}`, `[1,]`, `[}`, `"a`, ``,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		var p Parser
		if _, err := p.Parse([]byte(`{"earlier":[1,{"tree":2}]}`), 3); err != nil {
			t.Fatal(err)
		}
		got, err := p.Parse([]byte(text), 3)
		want, readErr := parse(text)
		if valid := readErr == nil && json.Valid([]byte(text)); valid != (err == nil) || valid && !reflect.DeepEqual(got, want) {
			t.Errorf("%q: got %+v, %v; want %+v, %v", text, got, err, want, readErr)
		}
	})
}
