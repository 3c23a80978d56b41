package avro

import (
	"fmt"
	"strings"
	"testing"
)

func TestLogicalTypesKeepTheirMeaning(t *testing.T) {
	logical := func(kind, name string) string { return fmt.Sprintf(`{"type":%q,"logicalType":%q}`, kind, name) }
	decimal := func(precision, scale int) string {
		return fmt.Sprintf(`{"type":"bytes","logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale)
	}
	fixed := func(precision, scale int) string {
		return fmt.Sprintf(`{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":%d,"scale":%d}`, precision, scale)
	}
	connect := func(precision, scale int) string {
		return strings.Replace(decimal(precision, scale), "}",
			fmt.Sprintf(`,"connect.name":"org.apache.kafka.connect.data.Decimal","connect.parameters":{"scale":"%d"}}`, scale), 1)
	}
	millis := logical("long", "timestamp-millis")
	for name, tc := range map[string]struct{ writer, reader, why string }{
		"another scale":             {decimal(9, 2), decimal(9, 3), "scale 3"},
		"a scale that is left out":  {decimal(9, 2), strings.Replace(decimal(9, 2), `,"scale":2`, "", 1), "scale 0"},
		"another scale in a union":  {decimal(9, 2), `["null",` + decimal(9, 3) + `]`, "scale 3"},
		"another scale of a fixed":  {fixed(4, 2), fixed(4, 1), "scale 1"},
		"fewer digits":              {decimal(9, 2), decimal(4, 2), ""},
		"more digits":               {decimal(4, 2), decimal(9, 2), ""},
		"decimal as text":           {decimal(9, 2), `"string"`, "decimal"},
		"text as decimal":           {`"string"`, decimal(9, 2), "decimal"},
		"decimal as bytes":          {decimal(9, 2), `"bytes"`, ""},
		"another form of decimals":  {decimal(9, 2), logical("bytes", "big-decimal"), "big-decimal"},
		"invalid decimals":          {decimal(3, 5), decimal(3, 6), ""},
		"too long for their fixed":  {fixed(5, 2), fixed(5, 1), ""},
		"odd scales of Connect":     {connect(64, 127), connect(64, -2), "scale -2"},
		"Connect learns the digits": {connect(64, 2), connect(10, 2), ""},
		"another unit":              {millis, logical("long", "timestamp-micros"), "timestamp-micros"},
		"another zone":              {millis, logical("long", "local-timestamp-millis"), "local-timestamp-millis"},
		"days as milliseconds":      {logical("int", "date"), millis, "date"},
		"a number gets a meaning":   {`"int"`, millis, ""},
		"a number loses it":         {millis, `"long"`, ""},
		"text becomes a uuid":       {`"string"`, logical("string", "uuid"), ""},
		"unknown ones":              {logical("long", "cents"), millis, ""},
		"on the wrong type":         {logical("long", "date"), millis, ""},
	} {
		got := strings.Join(parse(t, tc.reader).Incompatible(parse(t, tc.writer)), "; ")
		if (got == "") != (tc.why == "") || !strings.Contains(got, tc.why) {
			t.Errorf("%s: %q, want %q", name, got, tc.why)
		}
	}
}
