package protobuf

import (
	"strings"
	"testing"
)

// TestIncompatible has what a reader may and may not change.
func TestIncompatible(t *testing.T) {
	const head = "syntax = \"proto3\";\n"
	for name, tc := range map[string]struct {
		writer, reader string
		// want is part of the reason, or empty if the reader can read.
		want string
	}{
		"field added":              {"message M { string a = 1; }", "message M { string a = 1; int32 b = 2; }", ""},
		"field removed":            {"message M { string a = 1; int32 b = 2; }", "message M { string a = 1; }", ""},
		"field renamed":            {"message M { string a = 1; }", "message M { string b = 1; }", ""},
		"field renumbered":         {"message M { string a = 1; }", "message M { string a = 2; }", "M.a (2) had the number 1"},
		"fields swapped":           {"message M { string a = 1; string b = 2; }", "message M { string b = 1; string a = 2; }", "had the number"},
		"old number reserved":      {"message M { string a = 1; }", "message M { reserved 1; int32 a = 2; }", ""},
		"old number deprecated":    {"message M { string a = 1; }", "message M { string old = 1 [deprecated = true]; int32 a = 2; }", ""},
		"reader's number reserved": {"message M { reserved 1; int32 a = 2; }", "message M { string a = 1; }", ""},
		"enum value renumbered":    {"message M { E a = 1; } enum E { X = 0; Y = 1; }", "message M { E a = 1; } enum E { X = 0; N = 1; Y = 2; }", "Y is 2, and was 1"},
		"enum value retired":       {"message M { E a = 1; } enum E { X = 0; Y = 1; }", "message M { E a = 1; } enum E { X = 0; reserved 1; Y = 2; }", ""},
		"enum in a map renumbered": {"message M { map<int32, E> a = 1; } enum E { X = 0; Y = 1; }", "message M { map<int32, E> a = 1; } enum E { X = 0; Y = 2; }", "Y is 2"},
		"enum for other files":     {"enum E { X = 0; Y = 1; }", "enum E { X = 0; N = 1; Y = 2; }", "Y is 2, and was 1"},
		"nested one for others":    {"message M { enum E { X = 0; Y = 1; } }", "message M { enum E { X = 0; Y = 2; } }", "Y is 2, and was 1"},
		"closed enum shrunk":       {"2message M { optional E a = 1; } enum E { X = 0; Y = 1; }", "2message M { optional E a = 1; } enum E { X = 0; }", ""},
		"required enum shrunk":     {"2message M { required E a = 1; } enum E { X = 0; Y = 1; }", "2message M { required E a = 1; } enum E { X = 0; }", "lacks values"},
		"required enum grown":      {"2message M { required E a = 1; } enum E { X = 0; }", "2message M { required E a = 1; } enum E { Y = 1; X = 0; }", ""},
		"required number as enum":  {"2message M { required int32 a = 1; }", "2message M { required E a = 1; } enum E { X = 0; }", "lacks values"},
		"default changed":          {"2message M { optional int32 a = 1 [default = 1]; }", "2message M { optional int32 a = 1 [default = 2]; }", `the default "2"`},
		"zero gets a default":      {"message M { bool a = 1; }", "2message M { optional bool a = 1 [default = true]; }", "the default"},
		"first of an enum changed": {"2message M { optional E a = 1; } enum E { X = 1; }", "2message M { optional E a = 1; } enum E { N = 0; X = 1; }", "the default"},
		"default in another type":  {`2message M { optional string a = 1 [default = "x"]; }`, `2message M { optional bytes a = 1 [default = "x"]; }`, ""},
		"field to extension":       {"2message M { optional int32 x = 5; }", "2message M { extensions 5; } extend M { optional int64 x = 5; }", ""},
		"field to other extension": {"2message M { optional int32 x = 5; }", "2message M { extensions 5; } extend M { optional string x = 5; }", "x (5)"},
		"extension to other field": {"2message M { extensions 5; } extend M { optional string x = 5; }", "2message M { optional int32 x = 5; }", "x (5)"},
		"extension moved and changed": {
			"2message M { extensions 5; } extend M { optional int32 x = 5; }", "2message M { extensions 5; extend M { optional string x = 5; } }", "x (5)",
		},
		"required in an edition":    {"message M { int32 a = 1; }", "Emessage M { int32 a = 1 [features.field_presence = LEGACY_REQUIRED]; }", "is required"},
		"delimited in an edition":   {"message M { M a = 1; }", "Emessage M { M a = 1 [features.message_encoding = DELIMITED]; }", "M.a (1)"},
		"packed or not":             {"message M { repeated int32 a = 1; }", "Emessage M { repeated int32 a = 1 [features.repeated_field_encoding = EXPANDED]; }", ""},
		"message added":             {"message M {}", "message N {} message M {}", ""},
		"message removed":           {"message M {} message N {}", "message M {}", "message N of the writer's schema is missing"},
		"nested message removed":    {"message M { message N {} }", "message M {}", "message M.N"},
		"package changed":           {"package a; message M {}", "package b; message M {}", `the package is "b"`},
		"all integers":              {"message M { int32 a = 1; uint32 b = 2; bool c = 3; }", "message M { uint64 a = 1; int64 b = 2; int32 c = 3; }", ""},
		"enum and integer":          {"message M { E a = 1; int32 b = 2; } enum E { X = 0; }", "message M { int32 a = 1; E b = 2; } enum E { X = 0; }", ""},
		"enum gone":                 {"message M { E a = 1; } enum E { X = 0; }", "message M { int32 a = 1; }", ""},
		"enum value renamed":        {"message M { E a = 1; } enum E { X = 0; Y = 1; }", "message M { E a = 1; } enum E { X = 0; Z = 1; }", ""},
		"zigzag":                    {"message M { int32 a = 1; }", "message M { sint32 a = 1; }", "field M.a (1) is sint32, and was int32"},
		"zigzag of other size":      {"message M { sint64 a = 1; }", "message M { sint32 a = 1; }", ""},
		"fixed and not":             {"message M { fixed32 a = 1; }", "message M { int32 a = 1; }", "M.a (1)"},
		"fixed sizes":               {"message M { fixed32 a = 1; }", "message M { fixed64 a = 1; }", "M.a (1)"},
		"signed and fixed":          {"message M { fixed32 a = 1; sfixed64 b = 2; }", "message M { sfixed32 a = 1; fixed64 b = 2; }", ""},
		"float and double":          {"message M { float a = 1; }", "message M { double a = 1; }", "M.a (1)"},
		"float and fixed":           {"message M { float a = 1; }", "message M { fixed32 a = 1; }", "M.a (1)"},
		"string and bytes":          {"message M { string a = 1; bytes b = 2; }", "message M { bytes a = 1; string b = 2; }", ""},
		"string and number":         {"message M { string a = 1; }", "message M { int32 a = 1; }", "is int32, and was string"},
		"number and message":        {"message M { int32 a = 1; } message N {}", "message M { N a = 1; } message N {}", "is message N, and was int32"},
		"another message":           {"message M { N a = 1; } message N {} message O {}", "message M { O a = 1; } message N {} message O {}", "has type O, and had N"},
		"inside another message":    {"message M { N a = 1; } message N { int32 x = 1; }", "message M { N a = 1; } message N { string x = 1; }", "N.x (1)"},
		"itself inside":             {"message M { M a = 1; }", "message M { M a = 1; M b = 2; }", ""},
		"one and many strings":      {"message M { string a = 1; repeated bytes b = 2; }", "message M { repeated string a = 1; bytes b = 2; }", ""},
		"one and many messages":     {"message M { M a = 1; }", "message M { repeated M a = 1; }", ""},
		"one and many numbers":      {"message M { int32 a = 1; }", "message M { repeated int32 a = 1; }", "between one and many"},
		"many and one number":       {"message M { repeated int32 a = 1; }", "message M { int32 a = 1; }", "between one and many"},
		"map renamed":               {"message M { map<string, int32> a = 1; }", "message M { map<string, int64> b = 1; }", ""},
		"map of other values":       {"message M { map<string, int32> a = 1; }", "message M { map<string, string> a = 1; }", "M.a (1)"},
		"map of other keys":         {"message M { map<string, int32> a = 1; }", "message M { map<int32, int32> a = 1; }", "M.a (1)"},
		"map of changed messages":   {"message M { map<int32, N> a = 1; } message N { int32 x = 1; }", "message M { map<int32, N> a = 1; } message N { float x = 1; }", "N.x (1)"},
		"map and list":              {"message M { map<int32, N> a = 1; } message N { }", "message M { repeated N a = 1; } message N { }", "repeated message N, and was a map"},
		"one field into a oneof":    {"message M { int32 a = 1; int32 b = 2; }", "message M { int32 a = 1; oneof o { int32 b = 2; int32 c = 3; } }", ""},
		"two fields into a oneof":   {"message M { int32 a = 1; int32 b = 2; }", "message M { oneof o { int32 a = 1; int32 b = 2; } }", "both in oneof o"},
		"into a full oneof":         {"message M { int32 a = 1; oneof o { int32 b = 2; } }", "message M { oneof o { int32 a = 1; int32 b = 2; } }", "both in oneof o"},
		"two oneofs into one":       {"message M { oneof n { int32 a = 1; } oneof o { int32 b = 2; } }", "message M { oneof p { int32 a = 1; int32 b = 2; } }", "both in oneof p"},
		"oneof renamed":             {"message M { oneof o { int32 a = 1; int32 b = 2; } }", "message M { oneof p { int32 a = 1; int32 b = 2; } }", ""},
		"oneof split":               {"message M { oneof o { int32 a = 1; int32 b = 2; } }", "message M { oneof o { int32 a = 1; } oneof p { int32 b = 2; } }", ""},
		"oneof grown":               {"message M { oneof o { int32 a = 1; } }", "message M { oneof o { int32 a = 1; int32 b = 2; } }", ""},
		"out of a oneof":            {"message M { oneof o { int32 a = 1; int32 b = 2; } }", "message M { oneof o { int32 a = 1; } int32 b = 2; }", ""},
		"removed from a oneof":      {"message M { oneof o { int32 a = 1; int32 b = 2; } }", "message M { oneof o { int32 a = 1; } }", "M.b (2) was removed from oneof o"},
		"removed from a renamed":    {"message M { oneof o { int32 a = 1; int32 b = 2; } }", "message M { oneof p { int32 a = 1; } }", "M.b (2) was removed from oneof o"},
		"all of a oneof replaced":   {"message M { oneof o { int32 a = 1; } }", "message M { oneof o { int32 b = 2; } }", "M.a (1) was removed from oneof o"},
		"oneof removed":             {"message M { oneof o { int32 a = 1; int32 b = 2; } }", "message M {}", ""},
		"optional is no oneof":      {"message M { optional int32 a = 1; optional int32 b = 2; }", "message M { int32 a = 1; }", ""},
		"required added":            {"2message M {}", "2message M { required int32 a = 1; }", "M.a (1) is required, and the writer's schema has none"},
		"required removed":          {"2message M { required int32 a = 1; }", "2message M {}", "required field M.a (1) was removed"},
		"optional becomes required": {"2message M { optional string a = 1; }", "2message M { required string a = 1; }", "is required, and was not"},
		"required becomes optional": {"2message M { required string a = 1; }", "2message M { optional string a = 1; }", ""},
		"group and message": {
			"2message M { optional group G = 1 { } }", "2message M { optional G g = 1; message G {} }", "is message M.G",
		},
		"extension changed": {
			"2message M { extensions 5; } extend M { optional int32 x = 5; }", "2message M { extensions 5; } extend M { optional string x = 5; }", "x (5)",
		},
		"extension of another": {
			"2message M { extensions 5; } message N { extensions 5; } extend M { optional int32 x = 5; }",
			"2message M { extensions 5; } message N { extensions 5; } extend N { optional string x = 5; }", "",
		},
	} {
		t.Run(name, func(t *testing.T) {
			text := func(s string) string {
				if rest, ok := strings.CutPrefix(s, "2"); ok {
					return "syntax = \"proto2\";\n" + rest
				}
				if rest, ok := strings.CutPrefix(s, "E"); ok {
					return "edition = \"2023\";\n" + rest
				}
				return head + s
			}
			reasons := parseText(t, text(tc.reader)).Incompatible(parseText(t, text(tc.writer)))
			if tc.want == "" && len(reasons) > 0 {
				t.Fatalf("not compatible: %q", reasons)
			}
			if tc.want != "" && !strings.Contains(strings.Join(reasons, "\n"), tc.want) {
				t.Fatalf("reasons %q, want %q", reasons, tc.want)
			}
		})
	}
}

// TestTypesThatMoveBetweenFiles follows a type by its name without the package.
func TestTypesThatMoveBetweenFiles(t *testing.T) {
	home := func(pkg, fields string) string {
		return `syntax = "proto3"; package ` + pkg + `; message Home { ` + fields + ` }`
	}
	user := func(pkg string) string {
		return `syntax = "proto3"; import "home.proto"; message M { ` + pkg + `.Home h = 1; }`
	}
	local := parseText(t, `syntax = "proto3"; message M { Home h = 1; } message Home { int32 id = 1; }`)
	imported := parseText(t, user("a"), ref("home.proto", home("a", "int32 id = 1;")))
	moved := parseText(t, user("b"), ref("home.proto", home("b", "int64 id = 1;")))
	changed := parseText(t, user("a"), ref("home.proto", home("a", "string id = 1;")))
	for _, tc := range []struct {
		name           string
		reader, writer *schema
		want           string
	}{
		{"from an import", local, imported, ""},
		{"to an import", imported, local, "message Home of the writer's schema is missing"},
		{"with its package", moved, imported, ""},
		{"with another field", changed, imported, "Home.id (1)"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			reasons := tc.reader.Incompatible(tc.writer)
			if tc.want == "" && len(reasons) > 0 || !strings.Contains(strings.Join(reasons, "\n"), tc.want) {
				t.Fatalf("reasons %q, want %q", reasons, tc.want)
			}
		})
	}
}

func TestFileThatOnlyImportsStandsForItsImport(t *testing.T) {
	wrapper := func(kind string) *schema {
		return parseText(t, `syntax = "proto3"; import public "m.proto";`, ref("m.proto", `syntax = "proto3"; package p; message M { `+kind+` a = 1; }`))
	}
	if reasons := wrapper("int64").Incompatible(wrapper("int32")); len(reasons) > 0 {
		t.Error(reasons)
	}
	if len(wrapper("string").Incompatible(wrapper("int32"))) == 0 {
		t.Error("a number can become a string")
	}
	inline := parseText(t, `syntax = "proto3"; package p; message M { int32 a = 1; }`)
	if reasons := append(inline.Incompatible(wrapper("int32")), wrapper("int32").Incompatible(inline)...); len(reasons) > 0 {
		t.Error(reasons)
	}
	moved := parseText(t, `syntax = "proto3"; import public "m.proto";`, ref("m.proto", `syntax = "proto3"; package q; message M { int32 a = 1; }`))
	if len(moved.Incompatible(wrapper("int32"))) == 0 {
		t.Error("the package can change")
	}
	if shown, err := wrapper("int32").JSON([]byte("\x00\x08\x01")); string(shown) != `{"a":1}` {
		t.Errorf("a record is shown as %s, %v", shown, err)
	}
}
