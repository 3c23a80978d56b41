package protobuf

import (
	"encoding/base64"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"

	"github.com/gregor-broker/gregor/schema/registry"
)

func parseText(t interface {
	Helper()
	Fatalf(string, ...any)
}, text string, refs ...registry.Reference,
) *schema {
	t.Helper()
	s, err := Format{}.Parse(text, refs)
	if err != nil {
		t.Fatalf("%v in\n%s", err, text)
	}
	return s.(*schema)
}

func ref(name, text string, refs ...registry.Reference) registry.Reference {
	return registry.Reference{Name: name, Source: &registry.Source{Text: text, References: refs}}
}

const everything = `// A comment.
syntax = "proto2"; package shop.orders;
import "google/protobuf/timestamp.proto"; import "confluent/meta.proto"; import public "common.proto";
import "google/type/money.proto";
option java_package="com.example"; option (confluent.file_meta).doc = "all";
message Order { option deprecated = true;
  message Line { required int32 n = 1 [default = -5]; optional string text = 2 [default = "a\"\n\303\244"]; }
  reserved 50, 60 to 70, 1000 to max; reserved "old", "older";
  extensions 100 to 199;
  repeated Line lines = 1;
  optional .shop.orders.Order.Line one = 2 [json_name = "uno", (confluent.field_meta) = { tags: ["PII", "x"], params: [{key: "b" value: "2"}, {key: "a" value: "1"}] }];
  map<string, Line> by_name = 3;
  message After { optional double d = 1 [default = inf]; }
  map<int64, google.protobuf.Timestamp> times = 4;
  repeated group Part = 5 { optional bytes raw = 1 [default = "\001\377"]; }
  oneof kind { string a = 6; Status b = 7; common.Thing c = 8; }
  repeated int32 packed = 9 [packed = true];
  enum Status { option allow_alias = true; NEW = 0; FRESH = 0 [deprecated = true]; OLD = -1; reserved 5 to 9, 100 to max; reserved "GONE"; }
  optional Status status = 10 [default = OLD];
  optional google.type.Money price = 11;
}
extend Order { optional string note = 100; repeated group Extra = 101 { optional int32 x = 1; } }
service Shop { rpc Buy (Order) returns (stream Order.Line); rpc Sell (stream Order) returns (Order) { option idempotency_level = NO_SIDE_EFFECTS; } }
`

const common = `syntax = "proto3"; package common; message Thing { optional string name = 1; }`

// TestCanonicalTextSaysTheSame compiles what was printed: nothing of a file may be lost or
// moved, since the order of messages decides what the indexes in records mean.
func TestCanonicalTextSaysTheSame(t *testing.T) {
	thing := ref("common.proto", common)
	for name, text := range map[string]string{
		"proto2": everything,
		"proto3": `syntax = "proto3"; message A { optional int32 x = 1; repeated A more = 2; string string = 3; }`,
		"editions": `edition = "2023"; package e; option features.field_presence = IMPLICIT;
			message A { int32 x = 1 [features.field_presence = LEGACY_REQUIRED]; B b = 2 [features.message_encoding = DELIMITED]; reserved y; }
			message B { repeated int32 z = 1 [features.repeated_field_encoding = EXPANDED]; }`,
		"names that hide others": `syntax = "proto3"; package a.b; message M { message a { message b {} } a.b x = 1; .a.b.N n = 2; } message N {}`,
		"only an enum":           `syntax = "proto3"; enum E { ZERO = 0; }`,
		"no syntax":              `message M { optional string s = 1; }`,
	} {
		t.Run(name, func(t *testing.T) {
			first := parseText(t, text, thing)
			again := parseText(t, first.Canonical(), thing)
			if first.Canonical() != again.Canonical() {
				t.Fatalf("canonical text\n%s\nbecomes\n%s", first.Canonical(), again.Canonical())
			}
			a, _ := first.InFormat("serialized")
			b, _ := again.InFormat("serialized")
			if a != b {
				t.Fatalf("the descriptor\n%v\nbecomes\n%v\nin\n%s", protodesc.ToFileDescriptorProto(first.file),
					protodesc.ToFileDescriptorProto(again.file), first.Canonical())
			}
			normal := parseText(t, first.Normalized(), thing)
			if normal.Normalized() != first.Normalized() || normal.Canonical() != first.Normalized() {
				t.Fatalf("normalized text\n%s\nbecomes\n%s", first.Normalized(), normal.Normalized())
			}
			if reasons := first.Incompatible(normal); len(reasons) > 0 {
				t.Fatalf("a schema cannot read itself: %q", reasons)
			}
		})
	}
}

func TestTextAndDescriptorAreOneSchema(t *testing.T) {
	thing := ref("common.proto", common)
	text := parseText(t, everything, thing)
	serialized, ok := text.InFormat("serialized")
	if !ok {
		t.Fatal("no serialized form")
	}
	if _, ok := text.InFormat("other"); ok {
		t.Fatal("a form that nobody knows")
	}
	for name, form := range map[string]string{
		"as given back": serialized,
		"in lines":      serialized[:76] + "\r\n" + serialized[76:] + "\n",
	} {
		t.Run(name, func(t *testing.T) {
			if got := parseText(t, form, thing); got.Canonical() != text.Canonical() {
				t.Fatalf("the descriptor gives\n%s\nthe text gives\n%s", got.Canonical(), text.Canonical())
			}
		})
	}
	// Other languages leave the names for JSON out of their descriptors.
	raw, err := base64.StdEncoding.DecodeString(serialized)
	if err != nil {
		t.Fatal(err)
	}
	file, err := descriptor(base64.StdEncoding.EncodeToString(raw))
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range file.MessageType[0].Field {
		if f.GetJsonName() != "uno" {
			f.JsonName = nil
		}
	}
	if raw, err = proto.Marshal(file); err != nil {
		t.Fatal(err)
	}
	if got := parseText(t, base64.StdEncoding.EncodeToString(raw), thing); got.Canonical() != text.Canonical() {
		t.Fatalf("without names for JSON:\n%s\nwith them:\n%s", got.Canonical(), text.Canonical())
	}
}

func TestCanonicalTextReadsWell(t *testing.T) {
	got := parseText(t, "\ufeffsyntax='proto3';\r\npackage shop;import \"google/protobuf/timestamp.proto\";\r\n"+
		"message Order{Status status=1;//c\r\nmessage Status{string text=1;}google.protobuf.Timestamp at=2;oneof o{int32 a=3;shop.Order.Status b=4;}}").Canonical()
	want := `syntax = "proto3";
package shop;

import "google/protobuf/timestamp.proto";

message Order {
  Status status = 1;
  google.protobuf.Timestamp at = 2;
  oneof o {
    int32 a = 3;
    Status b = 4;
  }

  message Status {
    string text = 1;
  }
}
`
	if got != want {
		t.Fatalf("got\n%s\nwant\n%s", got, want)
	}
}

func TestNormalizedTextOrdersImports(t *testing.T) {
	a := parseText(t, `syntax="proto3"; import "google/type/date.proto"; import "google/protobuf/any.proto"; message M { google.type.Date d = 1; }`)
	b := parseText(t, `syntax="proto3"; import "google/protobuf/any.proto"; import "google/type/date.proto"; message M { google.type.Date d = 1; }`)
	if a.Canonical() == b.Canonical() {
		t.Fatal("the order of imports is not in the canonical text")
	}
	if a.Normalized() != b.Normalized() {
		t.Fatalf("%s\ndiffers from\n%s", a.Normalized(), b.Normalized())
	}
}

// TestBuiltInImportsCompile opens every file that clients import without a reference.
func TestBuiltInImportsCompile(t *testing.T) {
	for _, dir := range []string{"google/type", "confluent", "confluent/type", "confluent/types"} {
		files, err := imports.ReadDir("imports/" + dir)
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if !f.IsDir() {
				parseText(t, `syntax = "proto3"; import "`+dir+"/"+f.Name()+`";`)
			}
		}
	}
	parseText(t, `syntax = "proto3"; import "confluent/types/decimal.proto"; message M { confluent.type.Decimal d = 1; }`)
}

func TestReferencesOfReferences(t *testing.T) {
	inner := ref("inner.proto", `syntax = "proto3"; package i; message In { string s = 1; }`)
	outer := ref("outer.proto", `syntax = "proto3"; package o; import "inner.proto"; message Out { i.In in = 1; }`, inner)
	unused := ref("unused.proto", "no schema at all")
	parseText(t, `syntax = "proto3"; import "outer.proto"; message M { o.Out out = 1; }`, outer, unused)
}

func TestErrorsNameThePlace(t *testing.T) {
	broken := ref("broken.proto", "syntax = \"proto3\";\nmessage {}")
	circle := ref("a.proto", `syntax = "proto3"; import "b.proto";`, ref("b.proto", `syntax = "proto3"; import "a.proto";`))
	var doubling []registry.Reference
	for i := range 40 {
		text := `syntax = "proto3";`
		for _, next := range []string{"l", "r"} {
			if i < 39 {
				text += "import public \"" + next + strconv.Itoa(i+1) + "\";"
			}
		}
		doubling = append(doubling, ref("l"+strconv.Itoa(i), text), ref("r"+strconv.Itoa(i), text))
	}
	utf16 := "s\x00y\x00n\x00t\x00a\x00x\x00"
	for name, tc := range map[string]struct {
		text string
		refs []registry.Reference
		want string
	}{
		"syntax":           {text: "syntax = \"proto3\";\nmessage M { string s }", want: "line 2, column 22"},
		"unknown type":     {text: "syntax = \"proto3\";\nmessage M { Nothing s = 1; }", want: "line 2, column 13"},
		"no reference":     {text: `import "gone.proto";`, want: `import "gone.proto" has no reference of that name`},
		"file system":      {text: `import "/etc/passwd";`, want: "has no reference"},
		"above":            {text: `import "../meta.proto";`, want: "has no reference"},
		"in an import":     {text: `import "broken.proto";`, refs: []registry.Reference{broken}, want: `import "broken.proto": line 2`},
		"circle":           {text: `import "a.proto";`, refs: []registry.Reference{circle}, want: "circle"},
		"itself":           {text: `import "(this schema)";`, want: "circle"},
		"empty":            {text: " \n", want: "empty"},
		"UTF-16":           {text: utf16, want: "not UTF-8"},
		"base64 of others": {text: "aGVsbG8gd29ybGQ=", want: "not of a FileDescriptorProto"},
		"half of base64":   {text: "aGVsbG8gd29ybG", want: "neither"},
		"deep options":     {text: "option (x) = " + strings.Repeat("{ a ", 1e5), want: "deep"},
		"deep messages":    {text: strings.Repeat("message M { ", 50) + strings.Repeat("}", 50), want: "nesting"},
		"long":             {text: strings.Repeat(" ", maxText+1), want: "are allowed"},
		"optional fields":  {text: optionalFields(3000), want: "too many fields and oneofs"},
		"ways":             {text: `import "l0"; import "r0";`, refs: doubling, want: "too many ways"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Format{}.Parse(tc.text, tc.refs)
			if err == nil || !strings.Contains(err.Error(), tc.want) {
				t.Fatalf("got %v, want it to say %q", err, tc.want)
			}
		})
	}
}

func optionalFields(n int) string {
	var b strings.Builder
	b.WriteString(`syntax = "proto3"; message M {`)
	for i := range n {
		fmt.Fprintf(&b, "optional int32 f%d = %d;", i, i+1)
	}
	return b.String() + "}"
}

// FuzzParse holds what the registry relies on for every text that is taken: the canonical text
// stands for the same schema, and each schema can read itself.
func FuzzParse(f *testing.F) {
	f.Add(everything)
	f.Add(javaMap)
	f.Add(withUnknownOptions)
	f.Add(`edition = "2023"; message A { int32 x = 1 [features.field_presence = LEGACY_REQUIRED]; }`)
	f.Add(`syntax = "proto3"; package a.b; message a { message b {} optional a.b x = 1; map<int32, a> y = 2; } enum E { A = 0; }`)
	if s, ok := parseText(f, everything, ref("common.proto", common)).InFormat("serialized"); ok {
		f.Add(s)
	}
	refs := []registry.Reference{ref("common.proto", common)}
	f.Fuzz(func(t *testing.T, text string) {
		parsed, err := Format{}.Parse(text, refs)
		if err != nil {
			return
		}
		again := parseText(t, parsed.Canonical(), refs...)
		if again.Canonical() != parsed.Canonical() {
			t.Fatalf("canonical text\n%s\nbecomes\n%s", parsed.Canonical(), again.Canonical())
		}
		if reasons := again.Incompatible(parsed); len(reasons) > 0 {
			t.Fatalf("a schema cannot read itself: %q", reasons)
		}
	})
}
