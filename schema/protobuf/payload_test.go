package protobuf

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
	"pgregory.net/rapid"
)

const shown = `syntax = "proto3"; package p;
import "google/protobuf/timestamp.proto"; import "google/protobuf/any.proto"; import "google/protobuf/wrappers.proto";
message First { int64 long = 1; repeated double d = 2; map<string, First> by = 3; bytes raw = 4; E e = 5;
  message In { message Deep { optional bool b = 1; } Deep deep = 1; }
  google.protobuf.Timestamp at = 6; google.protobuf.Any any = 7; google.protobuf.StringValue s = 8; oneof o { string a_b = 9; In in = 10; } }
message Second { string text = 1; }
enum E { ZERO = 0; ONE = 1; }`

func TestJSON(t *testing.T) {
	s := parseText(t, shown)
	encode := func(name, text string) string {
		kind, err := s.types.FindMessageByName(protoreflect.FullName(name))
		if err != nil {
			t.Fatal(err)
		}
		m := kind.New().Interface()
		if err := (protojson.UnmarshalOptions{Resolver: s.types}).Unmarshal([]byte(text), m); err != nil {
			t.Fatal(err)
		}
		raw, err := proto.Marshal(m)
		if err != nil {
			t.Fatal(err)
		}
		return string(raw)
	}
	const all = `{"long":"-5","d":[1.5,"NaN","-Infinity"],"by":{"x":{"long":"1","d":[],"by":{},"raw":"","e":"ZERO"},"y":{}},"raw":"/w==","e":"ONE",` +
		`"at":"2020-01-01T00:00:00Z","any":{"@type":"type.googleapis.com/p.Second","text":"<é>"},"s":"w","aB":""}`
	for name, tc := range map[string]struct{ payload, want string }{
		"first message": {"\x00" + encode("p.First", all), `{"long":"-5","d":[1.5,"NaN","-Infinity"],"by":{"x":{"long":"1","raw":"","e":"ZERO"},"y":{"long":"0","raw":"","e":"ZERO"}},` +
			`"raw":"/w==","e":"ONE","at":"2020-01-01T00:00:00Z","any":{"@type":"type.googleapis.com/p.Second","value":{"text":"<é>"}},"s":"w","aB":""}`},
		"by its index":        {"\x02\x02" + encode("p.Second", `{"text":"a"}`), `{"text":"a"}`},
		"first in long":       {"\x02\x00" + encode("p.First", `{}`), `{"long":"0","raw":"","e":"ZERO"}`},
		"inner, after a map":  {"\x06\x00\x02\x00" + encode("p.First.In.Deep", `{"b":false}`), `{"b":false}`},
		"unknown field":       {"\x02\x02\x58\x01", `{"text":"","@unknown":"WAE="}`},
		"unknown enum":        {"\x00\x28\x07", `{"long":"0","raw":"","e":7}`},
		"time out of range":   {"\x00\x32\x0a\x08\xff\xff\xff\xff\xff\xff\xff\xff\x7f", `{"long":"0","raw":"","e":"ZERO","at":{"seconds":"9223372036854775807","nanos":0}}`},
		"any of unknown type": {"\x00\x3a\x06\x0a\x01x\x12\x01y", `{"long":"0","raw":"","e":"ZERO","any":{"typeUrl":"x","value":"eQ=="}}`},
		"no such message":     {"\x02\x08", "of message 4 at level 0"},
		"negative":            {"\x02\x01", "of message -1"},
		"many levels":         {"\xff\xff\x03", "indexes of messages"},
		"nothing":             {"", "ends in the indexes"},
		"cut off":             {"\x02\x02\x0a\x05a", "is not a p.Second"},
		"bombs":               {"\x00" + strings.Repeat("\x52\x00", maxFields), "too much text"},
	} {
		t.Run(name, func(t *testing.T) {
			got, err := s.JSON([]byte(tc.payload))
			if err != nil {
				if !strings.Contains(err.Error(), tc.want) {
					t.Fatalf("got %v, want %s", err, tc.want)
				}
				return
			}
			if string(got) != tc.want {
				t.Fatalf("got  %s\nwant %s", got, tc.want)
			}
		})
	}
}

// FuzzJSON shows any bytes with a schema that has all kinds of fields.
func FuzzJSON(f *testing.F) {
	s := parseText(f, shown)
	f.Add([]byte("\x00\x08\x01\x12\x08abcdefgh\x1a\x05\x0a\x01x\x12\x00"))
	f.Add([]byte("\x02\x02\x0a\x01a"))
	// An entry of a map has its key twice, the second time with another wire type.
	f.Add([]byte("\x00\x1a\x05\x0a\x01x\x08\x61"))
	f.Add([]byte("\x08\x01\x12\x08a\x01\x12defgh\x1a\x05\x0a\x01x\x08\x61"))
	f.Add([]byte("\x00\x3a\x1a\x0a\x10/google.protobuf.Any\x12\x00"))
	f.Fuzz(func(t *testing.T, payload []byte) {
		if text, err := s.JSON(payload); err == nil && !json.Valid(text) {
			t.Fatalf("%x gives %s", payload, text)
		}
	})
}

// fieldTypes are what random schemas are made of.
var fieldTypes = []string{
	"int32", "int64", "uint32", "uint64", "sint32", "sint64", "bool", "fixed32", "fixed64", "sfixed32", "sfixed64", "float", "double",
	"string", "bytes", "E", "M", "N", "map<string, int32>", "map<int32, N>", "map<int64, string>",
}

func randomFile(t *rapid.T) string {
	var b strings.Builder
	b.WriteString("syntax = \"proto2\";\nenum E { ZERO = 0; ONE = 1; }\n")
	for _, name := range []string{"M", "N"} {
		fmt.Fprintf(&b, "message %s {\n", name)
		var oneof []string
		for number := 1; number <= 4; number++ {
			kind := rapid.SampledFrom(fieldTypes).Draw(t, "type")
			label := rapid.SampledFrom([]string{"optional", "optional", "repeated", "required", "oneof", "oneof", ""}).Draw(t, "label")
			field := fmt.Sprintf("%s f%d = %d;\n", kind, number, number)
			switch {
			case label == "":
			case strings.HasPrefix(kind, "map"):
				b.WriteString(field)
			case label == "oneof":
				oneof = append(oneof, field)
			case label == "required" && (kind == "M" || kind == "N"):
				b.WriteString("optional " + field) // A required message in itself has no end.
			default:
				b.WriteString(label + " " + field)
			}
		}
		if len(oneof) > 0 {
			b.WriteString("oneof o {\n" + strings.Join(oneof, "") + "}\n")
		}
		b.WriteString("}\n")
	}
	return b.String()
}

// fill gives a message random fields, and all that are required.
func fill(t *rapid.T, m protoreflect.Message, depth int) {
	fields := m.Descriptor().Fields()
	for i := range fields.Len() {
		f := fields.Get(i)
		if f.Cardinality() != protoreflect.Required && (depth == 0 || rapid.Bool().Draw(t, "absent")) {
			continue
		}
		switch {
		case f.IsMap():
			entry := dynamicpb.NewMessage(f.Message())
			key := value(t, entry, f.MapKey(), depth).MapKey()
			m.Mutable(f).Map().Set(key, value(t, entry, f.MapValue(), depth))
		case f.IsList():
			list := m.Mutable(f).List()
			for range rapid.IntRange(1, 3).Draw(t, "items") {
				if f.Message() != nil {
					fill(t, list.AppendMutable().Message(), depth-1)
				} else {
					list.Append(value(t, m, f, depth))
				}
			}
		default:
			m.Set(f, value(t, m, f, depth))
		}
	}
}

func value(t *rapid.T, m protoreflect.Message, f protoreflect.FieldDescriptor, depth int) protoreflect.Value {
	n := rapid.Int64().Draw(t, "n")
	switch f.Kind() {
	case protoreflect.MessageKind:
		inner := m.NewField(f)
		fill(t, inner.Message(), depth-1)
		return inner
	case protoreflect.BoolKind:
		return protoreflect.ValueOfBool(n > 0)
	case protoreflect.EnumKind:
		return protoreflect.ValueOfEnum(protoreflect.EnumNumber(n & 1))
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return protoreflect.ValueOfInt32(int32(n))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return protoreflect.ValueOfUint32(uint32(n))
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return protoreflect.ValueOfInt64(n)
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return protoreflect.ValueOfUint64(uint64(n))
	case protoreflect.FloatKind:
		return protoreflect.ValueOfFloat32(float32(n))
	case protoreflect.DoubleKind:
		return protoreflect.ValueOfFloat64(float64(n))
	case protoreflect.StringKind:
		return protoreflect.ValueOfString(fmt.Sprint(n))
	}
	return protoreflect.ValueOfBytes([]byte(fmt.Sprint(n)))
}

// TestWhatIsCompatibleCanBeRead writes with one schema and reads with another that is said to be
// compatible. What the reader knows must be there: no field that both have may end as unknown.
func TestWhatIsCompatibleCanBeRead(t *testing.T) {
	compatible := 0
	rapid.Check(t, func(t *rapid.T) {
		text := randomFile(t)
		writer := parseText(t, text)
		lines := strings.Split(text, "\n")
		for range rapid.IntRange(0, 2).Draw(t, "changes") {
			i := rapid.IntRange(0, len(lines)-1).Draw(t, "line")
			old, ok := fieldType(lines[i])
			if !ok {
				continue
			}
			if rapid.Bool().Draw(t, "remove") {
				lines = slices.Delete(lines, i, i+1)
			} else if kind := rapid.SampledFrom(fieldTypes[:18]).Draw(t, "other"); !strings.HasPrefix(old, "map") {
				lines[i] = strings.Replace(lines[i], old+" f", kind+" f", 1)
			}
		}
		read, err := Format{}.Parse(strings.Join(lines, "\n"), nil)
		if err != nil {
			return // A oneof without fields, or a required message.
		}
		reader := read.(*schema)
		if len(reader.Incompatible(writer)) > 0 {
			return
		}
		compatible++
		written := dynamicpb.NewMessage(writer.file.Messages().ByName("M"))
		fill(t, written, 3)
		raw, err := proto.Marshal(written)
		if err != nil {
			t.Fatal(err)
		}
		got := dynamicpb.NewMessage(reader.file.Messages().ByName("M"))
		if err := proto.Unmarshal(raw, got); err != nil {
			t.Fatalf("%v\nwas written with %s\nand cannot be read with %s\nwhich is said to be compatible: %v", written, writer.Canonical(), reader.Canonical(), err)
		}
		for unknown := got.GetUnknown(); len(unknown) > 0; {
			number, _, n := protowire.ConsumeField(unknown)
			unknown = unknown[n:]
			// A closed enum keeps the values that it does not know there.
			if f := got.Descriptor().Fields().ByNumber(number); f != nil && f.Enum() == nil {
				t.Fatalf("field %s was written with %s\nand is unknown to %s", f.Name(), writer.Canonical(), reader.Canonical())
			}
		}
	})
	if compatible == 0 {
		t.Fatal("no two schemas were compatible")
	}
	t.Logf("%d compatible pairs", compatible)
}

// fieldType is the type in a line with a field.
func fieldType(line string) (string, bool) {
	before, _, ok := strings.Cut(line, " f")
	if !ok || !strings.HasSuffix(line, ";") {
		return "", false
	}
	for _, label := range []string{"optional ", "repeated ", "required "} {
		before = strings.TrimPrefix(before, label)
	}
	return before, true
}

func TestPayloadOfWhatDataFramesExport(t *testing.T) {
	s := parseText(t, shown)
	got, err := s.Payload([]byte(`{"long":1200.0,"at":"1970-01-01 01:00:01+0100"}`), "")
	if err != nil || string(got) != "\x00\x08\xb0\x09\x32\x02\x08\x01" {
		t.Errorf("%x, %v", got, err)
	}
}
