package protobuf

import (
	"cmp"
	"encoding/hex"
	"strings"
	"testing"
)

func billSchema(tb testing.TB) *schema {
	tb.Helper()
	s, err := Format{}.Parse(`syntax = "proto3"; package shop;
		import "confluent/type/decimal.proto"; import "google/type/date.proto"; import "google/type/timeofday.proto";
		message Bill { optional int64 id = 1; repeated confluent.type.Decimal sums = 2; map<string, google.type.Date> due = 3; google.type.TimeOfDay at = 4; Bill next = 5; }
		message Outer { message Inner { oneof one { string a = 1; bytes b = 2; } } }`, nil)
	if err != nil {
		tb.Fatal(err)
	}
	return s.(*schema)
}

func TestPayloadsAreReadAndWritten(t *testing.T) {
	s := billSchema(t)
	for _, p := range []struct{ message, text, hex string }{
		{"shop.Bill", `{"id":"9223372036854775807"}`, "0008ffffffffffffffff7f"},
		{"shop.Bill", `{"sums":[12.50]}`, "0012080a0204e210041802"},
		{"shop.Bill", `{"due":{"a":"2026-01-31"}}`, "001a0c0a0161120708ea0f1001181f"},
		{"shop.Bill", `{"at":"13:45:00"}`, "002204080d102d"},
		{"shop.Bill", `{"at":{"hours":24,"minutes":0,"seconds":0,"nanos":0}}`, "0022020818"},
		{"shop.Outer.Inner", `{"a":"x"}`, "0402000a0178"},
	} {
		b, err := s.Payload([]byte(p.text), p.message)
		if err != nil || hex.EncodeToString(b) != p.hex || s.MessageOf(b) != p.message {
			t.Errorf("%s is written as %x, %v; want %s", p.text, b, err, p.hex)
		}
		if shown, err := s.JSON(b); err != nil || string(shown) != p.text {
			t.Errorf("%s is shown as %s, %v", p.text, shown, err)
		}
	}
	if got := strings.Join(s.Messages(), " "); got != "shop.Bill shop.Outer shop.Outer.Inner" {
		t.Errorf("the messages are %s", got)
	}
	for _, m := range s.Messages() {
		if _, err := s.Payload(s.Example(m), m); err != nil {
			t.Errorf("the example %s: %v", s.Example(m), err)
		}
	}
	for text, want := range map[string]string{`{"di":1}`: `unknown field "di"`, `{"next":{"at":"noon"}}`: "next: at: a time such as", `{} {}`: "this is not JSON"} {
		if _, err := s.Payload([]byte(text), ""); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: %v, want %s", text, err, want)
		}
	}
}

func FuzzWrittenPayload(f *testing.F) {
	s := billSchema(f)
	f.Add(s.Example(""))
	f.Fuzz(func(t *testing.T, text []byte) {
		if b, err := s.Payload(text, ""); err == nil {
			if _, err := s.JSON(b); err != nil {
				t.Errorf("%s is written as %x: %v", text, b, err)
			}
		}
	})
}

func TestFieldsWithOneJSONNameStayApart(t *testing.T) {
	for fields, want := range map[string]string{
		"int32 user_id = 1; int32 userId = 2;": `{"user_id":1,"userId":2}`,
		"int32 userId = 1; int32 user_id = 2;": `{"userId":1,"user_id":2}`,
	} {
		parsed, err := Format{}.Parse(`syntax = "proto3"; message M { `+fields+` }`, nil)
		if err != nil {
			t.Fatal(err)
		}
		s := parsed.(*schema)
		if shown, err := s.JSON([]byte("\x00\x08\x01\x10\x02")); string(shown) != want {
			t.Errorf("shown as %s, %v; want %s", shown, err, want)
		}
		b, err := s.Payload([]byte(`{"userId":7}`), "")
		if number := s.file.Messages().Get(0).Fields().ByName("userId").Number(); err == nil && b[1] != byte(number<<3) {
			t.Errorf("userId is written into another field: %x", b)
		}
	}
}

// Java counts the messages of the text. Other serializers count the entries of maps, too.
func TestIndexOfAMessageAfterAMap(t *testing.T) {
	const (
		nested = ` message A { string a = 1; } message B { int32 b = 1; } }`
		asMap  = `syntax = "proto3"; message M { map<string, string> m = 1;` + nested
		asJava = `syntax = "proto3"; message M { repeated MEntry m = 1; message MEntry { option map_entry = true; string key = 1; string value = 2; }` + nested
	)
	for _, tc := range []struct {
		schema, message, text, payload string
		// byDescriptor is what serializers write that count a map's entry although the text has none.
		byDescriptor string
	}{
		{asMap, "M.A", `{"a":"x"}`, "\x04\x00\x00\x0a\x01x", "\x04\x00\x02\x0a\x01x"},
		{asMap, "M.B", `{"b":1}`, "\x04\x00\x02\x08\x01", "\x04\x00\x04\x08\x01"},
		{asJava, "M.A", `{"a":"x"}`, "\x04\x00\x02\x0a\x01x", "\x04\x00\x02\x0a\x01x"},
		{asJava, "M.B", `{"b":1}`, "\x04\x00\x04\x08\x01", "\x04\x00\x04\x08\x01"},
	} {
		s := parseText(t, parseText(t, tc.schema).Canonical())
		if b, err := s.Payload([]byte(tc.text), tc.message); string(b) != tc.payload || s.MessageOf(b) != tc.message {
			t.Errorf("%s is written as %q, %v; want %q", tc.message, b, err, tc.payload)
		}
		for _, payload := range []string{tc.payload, tc.byDescriptor} {
			if shown, err := s.JSON([]byte(payload)); string(shown) != tc.text {
				t.Errorf("%q is shown as %s, %v; want %s", payload, shown, err, tc.text)
			}
		}
		if name := s.MessageOf([]byte(tc.byDescriptor)); tc.byDescriptor != tc.payload && name != "" {
			t.Errorf("%q would be written again as %s, with another index", tc.byDescriptor, name)
		}
	}
}

func TestAnyIsWrittenAsItIsShown(t *testing.T) {
	s := parseText(t, `syntax = "proto3"; import "google/protobuf/any.proto"; import "google/protobuf/struct.proto"; import "google/type/date.proto";
		message Envelope { google.protobuf.Any any = 1; google.protobuf.Struct more = 2; }
		message Login { google.type.Date on = 1; } message Text { string value = 1; } message Box { Text value = 1; }
		message Free { google.protobuf.Struct value = 1; }`)
	const login = `{"@type":"x/Login","value":{"on":"2026-01-31"}}`
	for _, tc := range []struct{ typed, shown string }{
		{typed: login},
		{`{"@type":"x/Login","on":"2026-01-31"}`, login},
		{typed: `{"@type":"x/Text","value":{"value":"AT&T"}}`},
		{typed: `{"@type":"x/google.protobuf.Struct","value":{"a":1}}`},
		{typed: `{"@type":"x/google.protobuf.Any","value":` + login + `}`},
		{typed: `{"@type":"x/Free","value":{"value":{"a":1}}}`},
		{typed: `{"@type":"x/Box","value":{"value":{"value":"a"}}}`},
		{`{"@type":"x/Box","value":{"value":"a"}}`, `{"@type":"x/Box","value":{"value":{"value":"a"}}}`},
	} {
		b, err := s.Payload([]byte(`{"any":`+tc.typed+`}`), "")
		if shown, _ := s.JSON(b); err != nil || string(shown) != `{"any":`+cmp.Or(tc.shown, tc.typed)+`}` {
			t.Errorf("%s is shown as %s, %v", tc.typed, shown, err)
		}
	}
}

func TestMessageWithoutIndexesIsNamed(t *testing.T) {
	s := parseText(t, `syntax = "proto3"; message M { string a = 1; int32 b = 2; }`)
	for payload, want := range map[string]bool{"\x0a\x03abc\x10\x01": true, "\x0a\x09": false, "\x02\x02": false} {
		if _, err := s.JSON([]byte(payload)); err == nil || strings.Contains(err.Error(), "KafkaJS") != want {
			t.Errorf("%q: %v", payload, err)
		}
	}
}
