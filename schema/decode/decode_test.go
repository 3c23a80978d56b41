package decode_test

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/avro"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/jsonschema"
	"github.com/gregor-broker/gregor/schema/protobuf"
	"github.com/gregor-broker/gregor/schema/registry"
)

const guid = "00010203-0405-0607-0809-0a0b0c0d0e0f"

// schemas are found by number 1 to 3, and the last one by its GUID, too.
func schemas(t testing.TB) func(decode.ID) registry.Schema {
	known := map[decode.ID]registry.Schema{}
	for number, s := range map[int32]struct {
		format registry.Format
		text   string
	}{
		1: {avro.Format{}, `{"type":"record","name":"R","fields":[{"name":"a","type":["null","string"]}]}`},
		2: {jsonschema.Format{}, `{"type":"object"}`},
		3: {protobuf.Format{}, `syntax = "proto3"; message A { string a = 1; } message B { string b = 1; }`},
	} {
		parsed, err := s.format.Parse(s.text, nil)
		if err != nil {
			t.Fatal(err)
		}
		known[decode.ID{Number: number}] = parsed
	}
	known[decode.ID{GUID: guid}] = known[decode.ID{Number: 3}]
	return func(id decode.ID) registry.Schema { return known[id] }
}

func TestJSON(t *testing.T) {
	find := schemas(t)
	header := "\x01\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f"
	for name, tc := range map[string]struct {
		data, header string
		// want is empty if the record is not of the registry.
		want string
	}{
		"Avro":                    {"\x00\x00\x00\x00\x01\x02\x02x", "", `{"a":"x"}`},
		"JSON":                    {"\x00\x00\x00\x00\x02 {\"b\": 1.50,\n\"a\":[]} ", "", `{"b":1.50,"a":[]}`},
		"Protobuf":                {"\x00\x00\x00\x00\x03\x00\x0a\x01x", "", `{"a":"x"}`},
		"Protobuf, second":        {"\x00\x00\x00\x00\x03\x02\x02\x0a\x01x", "", `{"b":"x"}`},
		"by a header":             {"\x0a\x01x", header + "\x02\x02", `{"b":"x"}`},
		"by a header with an id":  {"\x02\x02x", "\x00\x00\x00\x00\x01", `{"a":"x"}`},
		"a header of others":      {"\x00\x00\x00\x00\x01\x00", "id 1", `{"a":null}`},
		"unknown schema":          {"\x00\x00\x00\x00\x04\x00", "", ""},
		"a number":                {"\x00\x00\x00\x00\x00\x00\x00\x07", "", ""},
		"text":                    {"hello, world", "", ""},
		"a GUID without a header": {header + "\x00", "", ""},
		"a zero":                  {"\x00", "", ""},
		"nothing":                 {"", "", ""},
		"cut off":                 {"\x00\x00\x00\x00\x01\x02", "", "error"},
		"no JSON":                 {"\x00\x00\x00\x00\x02{", "", "error"},
		"large":                   {"\x00\x00\x00\x00\x02" + strings.Repeat(" ", decode.MaxBytes), "", "error"},
	} {
		t.Run(name, func(t *testing.T) {
			text, id, ok, err := decode.JSON([]byte(tc.data), []byte(tc.header), find)
			if ok != (tc.want != "") || (err != nil) != (tc.want == "error") {
				t.Fatalf("%s of schema %v, ok %v, error %v", text, id, ok, err)
			}
			if err == nil && string(text) != tc.want {
				t.Fatalf("got %s, want %s", text, tc.want)
			}
			if name == "large" && !errors.Is(err, decode.ErrLarge) {
				t.Fatal(err)
			}
		})
	}
}

func FuzzJSON(f *testing.F) {
	find := schemas(f)
	f.Add([]byte("\x00\x00\x00\x00\x01\x02\x02x"), []byte(nil))
	f.Add([]byte("\x00\x00\x00\x00\x02{\"a\":[1e5,\"\\u0000\"]}"), []byte("\x00"))
	f.Add([]byte("\x0a\x01x"), []byte("\x01\x00\x01\x02\x03\x04\x05\x06\x07\x08\x09\x0a\x0b\x0c\x0d\x0e\x0f\x02\x02"))
	f.Fuzz(func(t *testing.T, data, header []byte) {
		text, id, ok, err := decode.JSON(data, header, find)
		if ok && err == nil && !json.Valid(text) {
			t.Fatalf("%x with schema %v is %q, which is not JSON", data, id, text)
		}
	})
}
