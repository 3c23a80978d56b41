package jsontree

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
)

var errDeep = errors.New("too deep")

func parse(text string) (*Value, error) {
	d := json.NewDecoder(strings.NewReader(text))
	return Read(d, func(depth int) (json.Token, error) {
		if depth > 3 {
			return nil, errDeep
		}
		return d.Token()
	})
}

func written(v *Value) string {
	return string(v.Append(nil, func(b []byte, s string) []byte {
		quoted, _ := json.Marshal(s)
		return append(b, quoted...)
	}))
}

func TestOrderAndSpellingAreKept(t *testing.T) {
	v, err := parse(`{"b": 1.50, "a": [null, "x", {}], "b": true}`)
	if err != nil {
		t.Fatal(err)
	}
	want := func(v *Value, text string) {
		t.Helper()
		if got := written(v); got != text {
			t.Errorf("got %s, want %s", got, text)
		}
	}
	want(v, `{"b":1.50,"a":[null,"x",{}],"b":true}`)
	want(v.Sorted(), `{"a":[null,"x",{}],"b":1.50,"b":true}`)
	want(v.Get("b"), `true`)
	v.SetTexts("c", v.Get("a").Texts())
	v.SetTexts("a", []string{"y"})
	v.SetTexts("b", nil)
	want(v, `{"a":["y"],"c":["x"]}`)
	if _, err := parse(`[[[[1]]]]`); !errors.Is(err, errDeep) {
		t.Errorf("beyond the limit: %v", err)
	}
}

// FuzzRead has encoding/json judge the tree and its text.
func FuzzRead(f *testing.F) {
	for _, seed := range []string{`{"b":1.50,"a":[null,"x",{}],"b":true}`, `{"a":}`, `{1:2}`, `[1,]`, `[}`, `"\ud800"`, `[[[[1]]]]`, ``} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		v, err := parse(text)
		if errors.Is(err, errDeep) {
			return
		}
		var want any
		d := json.NewDecoder(strings.NewReader(text))
		d.UseNumber()
		if wantErr := d.Decode(&want); (err == nil) != (wantErr == nil) {
			t.Fatalf("got %v, want %v", err, wantErr)
		}
		if err != nil {
			return
		}
		again, err := parse(written(v))
		if !reflect.DeepEqual(v.Plain(), want) || err != nil || !reflect.DeepEqual(again, v) {
			t.Errorf("read as %s: %v", written(v), err)
		}
	})
}
