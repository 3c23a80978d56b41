package protobuf

import (
	"strings"
	"testing"
)

// javaMap is how KafkaProtobufSerializer writes a map.
const javaMap = `syntax = "proto3";
package shop;

message Cart {
  repeated .shop.Cart.ItemsEntry items = 1;

  message ItemsEntry {
    option map_entry = true;

    string key = 1;
    int32 value = 2;
  }
}
`

const withUnknownOptions = `syntax = "proto3"; package srv-1.2024;
import "google/api/field_behavior.proto"; import "validate/validate.proto";
option (whole) = -1.5;
message M {
  option (google.api.resource) = { type: "srv-1.2024.M" /* why */ pattern: ["a", 'b' "c"] inner { on: true } };
  string mail = 1 [(google.api.field_behavior) = REQUIRED, (validate.rules).string.email = true, deprecated = true];
  .srv-1.2024.M next = 2;
}`

// wantText checks parts of the canonical text, which has to stay as it is when it is parsed.
func wantText(t *testing.T, s *schema, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(s.Canonical(), part) {
			t.Errorf("no %s in\n%s", part, s.Canonical())
		}
	}
	if again := parseText(t, s.Canonical()).Canonical(); again != s.Canonical() {
		t.Errorf("%s\nbecomes\n%s", s.Canonical(), again)
	}
}

func TestMapsOfJava(t *testing.T) {
	wantText(t, parseText(t, javaMap), parseText(t, `syntax = "proto3"; package shop; message Cart { map<string, int32> items = 1; }`).Canonical())

	// Java's records call Line the second message of Cart, and its consumers count in the text.
	nested := parseText(t, strings.Replace(javaMap, "  }\n", "} message Line {}", 1))
	wantText(t, nested, "repeated ItemsEntry items", "option map_entry = true")
	if !strings.Contains(nested.Normalized(), "map<string, int32> items") {
		t.Errorf("normalized, where Java counts no entries:\n%s", nested.Normalized())
	}
	if reasons := nested.Incompatible(parseText(t, javaMap)); len(reasons) > 0 {
		t.Error(reasons)
	}
	if len(parseText(t, strings.Replace(javaMap, "int32", "string", 1)).Incompatible(parseText(t, javaMap))) == 0 {
		t.Error("the type of a map's values can change")
	}
	wantText(t, parseText(t, strings.Replace(javaMap, "items", "things", 1)), "repeated ItemsEntry things", "option map_entry = true")
}

func TestUnknownOptionsStayText(t *testing.T) {
	s := parseText(t, withUnknownOptions)
	wantText(t, s, "package srv-1.2024;", `import "validate/validate.proto";`, "option (whole) = -1.5;",
		`{type: "srv-1.2024.M", pattern: ["a", "bc"], inner: {on: true}}`,
		"[(google.api.field_behavior) = REQUIRED, (validate.rules).string.email = true, deprecated = true]")
	serialized, _ := s.InFormat("serialized")
	if file, err := descriptor(serialized); err != nil || len(file.Dependency) > 0 {
		t.Errorf("a client cannot load %v: %v", file, err)
	}
}

func TestToleranceHasLimits(t *testing.T) {
	for text, want := range map[string]string{
		`import "gone.proto"; message M { gone.T t = 1; }`:                 `import "gone.proto" has no reference`,
		`message M { int32 a = 1; int32 a = 2; }`:                          "M.a",
		`message M { option map_entry = true; int32 a = 1; int32 b = 1; }`: "same tag",
		`message M { int32 a = 1 [(confluent.field_meta).tagz = "PII"]; }`: "tagz",
	} {
		if _, err := (Format{}).Parse(`syntax = "proto3"; `+text, nil); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func TestNormalizedTextOrdersFields(t *testing.T) {
	a := parseText(t, `syntax = "proto3"; message M { map<int32, N> a = 1; message N {} map<int32, N> b = 2; oneof o { N c = 3; N d = 4; } } enum E { Z = 0; X = -1; Y = 2; }`)
	b := parseText(t, `syntax = "proto3"; message M { oneof o { N d = 4; N c = 3; } map<int32, N> b = 2; message N {} map<int32, N> a = 1; } enum E { Z = 0; Y = 2; X = -1; }`)
	if a.Canonical() != b.Normalized() {
		t.Errorf("%s\ndiffers from\n%s", a.Canonical(), b.Normalized())
	}
	if at := parseText(t, b.Normalized()).file.Messages().Get(0).Messages().ByName("N").Index(); at != 1 {
		t.Errorf("the nested message has moved to index %d", at)
	}
}

// Java leaves out the dot before an option's name, even where the package hides that name from protoc.
func TestOptionsThatThePackageHides(t *testing.T) {
	const text = `syntax = "proto3"; package io.confluent.shop; import "confluent/meta.proto";
		message M { option (confluent.message_meta) = { doc: "d" }; string mail = 1 [(confluent.field_meta) = { tags: "PII" }]; }`
	asProtoc := parseText(t, strings.ReplaceAll(text, "(confluent", "(.confluent")).Canonical()
	wantText(t, parseText(t, text), asProtoc)
	wantText(t, parseText(t, strings.Replace(text, `import "confluent/meta.proto";`, "", 1)), asProtoc)
}

func TestPlaceholdersKeepTheIndexesOfTheDescriptor(t *testing.T) {
	if text := parseText(t, `syntax = "proto3"; message M { map<string, string> m = 1; message N {} N n = 2; }`).WithPlaceholders(false); text != "" {
		t.Errorf("the type of a field needs no placeholder:\n%s", text)
	}
	for _, source := range []string{
		`syntax = "proto3"; message M { map<string, N> m = 1; message N { message O {} } }`,
		`syntax = "proto3"; message M { message A {} map<int32, A> b = 3; int32 i = 2; message N { map<int32, A> c = 1; message O {} } map<int32, A> a = 1; }`,
		`edition = "2023"; message M { map<string, string> m = 1 [features.utf8_validation = NONE]; message N {} }`,
	} {
		sent := parseText(t, source)
		for normalized, want := range map[bool]string{false: sent.Canonical(), true: sent.Normalized()} {
			text := sent.WithPlaceholders(normalized)
			stored := parseText(t, text)
			if stored.Canonical() != want || stored.WithPlaceholders(normalized) != text || strings.Contains(text, "map_entry") {
				t.Errorf("the schema has changed:\n%s", text)
			}
			// A client sees ordinary messages.
			seen := parseText(t, strings.ReplaceAll(text, placeholderSuffix, ""))
			nested, index := seen.file.Messages().Get(0).Messages(), sent.file.Messages().Get(0).Messages().ByName("N").Index()
			if nested.Get(index).Name() != "N" || seen.inText(nested)[index].Name() != "N" {
				t.Errorf("clients count other messages in\n%s", text)
			}
		}
	}
}

func TestAmbiguousIndexesNameNoMessage(t *testing.T) {
	s := parseText(t, parseText(t, `syntax = "proto3"; message M { map<int32, int32> m = 1; message A { int32 a = 1; } message B { int32 b = 2; } }`).WithPlaceholders(false))
	if empty, a := s.MessageOf([]byte{4, 0, 2}), s.MessageOf([]byte{4, 0, 2, 8, 1}); empty != "" || a != "M.A" {
		t.Errorf("the records are of %q and %q", empty, a)
	}
	if text, err := s.JSON([]byte{4, 0, 2, 16, 1}); err != nil || !strings.Contains(string(text), `"b"`) {
		t.Errorf("JavaScript's record is %s, %v", text, err)
	}
}
