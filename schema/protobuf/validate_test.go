package protobuf

import (
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/schema/schemacheck"
	"github.com/gregor-broker/gregor/tests/kit/verdicts"
)

const withGroups = `syntax = "proto2";
message M { optional group G = 1 { optional M m = 2; } optional Pair pair = 3; optional string text = 1000; }
message Pair { required int32 a = 1; required int32 b = 2; }`

func TestValidatorNamesThePlace(t *testing.T) {
	const (
		edition   = `edition = "2023"; message M { string a = 1; string b = 2 [features.utf8_validation = NONE]; M m = 3 [features.message_encoding = DELIMITED]; }`
		noIndexes = "the payload does not begin with the indexes of a message in the schema"
	)
	for name, c := range map[string]struct{ schema, payload, want string }{
		"an empty message":             {shown, "\x00", ""},
		"an unknown field":             {shown, "\x02\x02\x58\x01", ""},
		"an unknown enum number":       {shown, "\x00\x28\x07", ""},
		"indexes with a map's entry":   {shown, "\x06\x00\x02\x00\x08\x01", ""},
		"indexes without the entry":    {shown, "\x06\x00\x00\x00\x08\x01", ""},
		"packed and unpacked":          {shown, "\x00\x12\x0812345678\x1112345678", ""},
		"no bytes":                     {shown, "", noIndexes},
		"no such message":              {shown, "\x02\x08", noIndexes},
		"a negative number of indexes": {shown, "\x01", noIndexes},
		"half a packed number":         {shown, "\x00\x12\x041234", "/d " + malformed},
		"another wire type":            {shown, "\x00\x0a\x00", "/long " + wrongWireType},
		"inside a map":                 {shown, "\x00\x1a\x06\x0a\x01x\x12\x01\x08", "/by/value/long " + malformed},
		"a string of proto3":           {shown, "\x02\x02\x0a\x01\xff", "/text is not UTF-8"},
		"a string of proto2":           {withGroups, "\x00\xc2\x3e\x01\xff", ""},
		"a high number":                {withGroups, "\x00\xc0\x3e\x01", "/text " + wrongWireType},
		"a string of an edition":       {edition, "\x00\x12\x01\xff\x1b\x0a\x01\xff\x1c", "/m/a is not UTF-8"},
		"required, inside a group":     {withGroups, "\x00\x0b\x12\x04\x1a\x02\x08\x01\x0c", "/g/m/pair/b is required"},
		"required, in two parts":       {withGroups, "\x00\x1a\x02\x08\x01\x1a\x02\x10\x01", "doubt: " + errMergedParts.Error()},
		"groups without an end":        {withGroups, "\x00" + strings.Repeat("\x0b", 1<<20), "/g " + malformed},
	} {
		if got := verdicts.Text(parseText(t, c.schema).Validator(), c.payload); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

func TestValidatorDoesNotAllocate(t *testing.T) {
	verdicts.WantNoAllocations(t, parseText(t, withGroups).Validator(), []byte("\x00\x1a\x04\x08\x01\x10\x01\xc2\x3e\x01a"))
}

func TestValidatorIsBounded(t *testing.T) {
	var deep []byte
	for range 2 * maxDepth {
		deep = append(protowire.AppendBytes([]byte("\x0b\x12"), deep), '\x0c')
	}
	verdicts.WantBounded(t, parseText(t, withGroups).Validator(), append([]byte{0}, deep...), schemacheck.ErrDepth)

	groups := parseText(t, `edition = "2023"; message M { M m = 1 [features.message_encoding = DELIMITED]; }`)
	rescanned := "\x00" + strings.Repeat("\x0b", maxDepth) + strings.Repeat("\x10\x01", 1<<16) + strings.Repeat("\x0c", maxDepth)
	verdicts.WantBounded(t, groups.Validator(), []byte(rescanned), schemacheck.ErrBudget)
}

// compareWithDecoder takes the fields of the schema's first message.
func compareWithDecoder(t interface{ Fatalf(string, ...any) }, s *schema, fields []byte) {
	verdict := verdicts.Of(s.Validator(), append([]byte{0}, fields...))
	problem := verdicts.Problem(verdict)
	decoded := dynamicpb.NewMessage(s.file.Messages().Get(0))
	err := unmarshal(fields, decoded, s.types)
	switch {
	case verdict != nil && problem == "", err != nil && strings.Contains(err.Error(), "recursion depth"):
	case problem == wrongWireType: // The decoder takes such a field for unknown, so consumers would silently miss it.
	case problem == missingRequired && err == nil:
		// The incomplete message may also be one that a later member of its oneof or map has replaced.
		if proto.CheckInitialized(decoded) == nil && proto.Size(decoded) == len(fields) {
			t.Fatalf("%s%x has all required fields, but the validator says %v", s.Canonical(), fields, verdict)
		}
	case (err == nil) != (verdict == nil):
		t.Fatalf("%s%x: the validator says %v, and the decoder %v", s.Canonical(), fields, verdict, err)
	}
}

func TestValidatorAgreesWithTheDecoder(t *testing.T) {
	toProto3 := strings.NewReplacer("proto2", "proto3", "required ", "")
	rapid.Check(t, func(t *rapid.T) {
		text := randomFile(t)
		if rapid.Bool().Draw(t, "proto3") {
			text = toProto3.Replace(text)
		}
		s := parseText(t, text)
		message := dynamicpb.NewMessage(s.file.Messages().ByName("M"))
		fill(t, message, 3)
		fields, err := proto.MarshalOptions{Deterministic: true}.Marshal(message)
		if err != nil {
			t.Fatal(err)
		}
		if err := verdicts.Of(s.Validator(), slices.Concat([]byte{0}, fields)); err != nil {
			t.Fatalf("%sthe valid payload %x: %v", text, fields, err)
		}
		for range 20 {
			compareWithDecoder(t, s, verdicts.Damage(t, fields))
		}
	})
}

func FuzzValidator(f *testing.F) {
	schemas := []*schema{parseText(f, shown), parseText(f, withGroups)}
	f.Add([]byte("\x08\x01\x12\x08abcdefgh\x1a\x05\x0a\x01x\x12\x00"))
	f.Add([]byte("\x0b\x12\x06\x1a\x04\x08\x01\x10\x01\x0c"))
	f.Add([]byte("\x06\x00\x02\x00\x08\x01"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		for _, s := range schemas {
			compareWithDecoder(t, s, payload)
			if _, _, err := s.message(payload); err != nil && verdicts.Of(s.Validator(), payload) == nil {
				t.Errorf("%x is accepted, but its indexes are wrong: %v", payload, err)
			}
		}
	})
}
