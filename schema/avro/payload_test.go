package avro

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const (
	amountType = `{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`
	millisType = `{"type":"long","logicalType":"timestamp-millis"}`
	chainType  = `{"type":"record","name":"n.Link","fields":[{"name":"id","type":"int"},{"name":"next","type":["null","Link"],"default":null}]}`
)

var payloads = []struct{ schema, text, hex string }{
	{amountType, `12.50`, "04e2"},
	{`["null",` + amountType + `]`, `12.50`, "020404e2"},
	{`{"type":"bytes","logicalType":"decimal","precision":5,"scale":-2}`, `125000`, "04e2"},
	{`{"type":"bytes","logicalType":"decimal","precision":3,"scale":5}`, `0.00125`, "7d"},
	{`{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":8,"scale":3}`, `-0.129`, "ffffff7f"},
	{millisType, `"2026-01-01T00:00:00Z"`, "80a0d5edee66"},
	{millisType, `"1969-12-31T23:59:59.999Z"`, "01"},
	{millisType, `9223372036854775807`, "feffffffffffffffff01"},
	{`{"type":"int","logicalType":"date"}`, `"1969-12-30"`, "03"},
	{`{"type":"int","logicalType":"time-millis"}`, `"00:00:01.5"`, "b817"},
	{`{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`, `"1970-01-01T00:00:00.000002"`, "04"},
	{`{"type":"record","name":"io.debezium.data.VariableScaleDecimal","fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}`, `1.250`, "060404e2"},
	{`{"type":"fixed","name":"U","size":16,"logicalType":"uuid"}`, `"00010203-0405-0607-0809-0a0b0c0d0e0f"`, "000102030405060708090a0b0c0d0e0f"},
	{`"bytes"`, `"a\u00ff"`, "61ff"}, // Serializers write no length where bytes are all there is.
	{`"bytes"`, `""`, ""},
	{`{"type":"array","items":"bytes"}`, `["a\u00ff"]`, "020461ff00"},
	{`"float"`, `0.1`, "cdcccc3d"},
	{`"double"`, `"-Infinity"`, "000000000000f0ff"},
	{`{"type":"map","values":{"type":"array","items":"boolean"}}`, `{"b":[true,false],"a":[]}`, "0402620401000002610000"},
	{`["int",{"type":"enum","name":"E","symbols":["A","B"]}]`, `"B"`, "0202"},
	{chainType, `{"id":1,"next":{"id":2,"next":null}}`, "02020400"},
}

func TestPayloadsAreReadAndWritten(t *testing.T) {
	for _, p := range payloads {
		s := parse(t, p.schema)
		want, _ := hex.DecodeString(p.hex)
		if got, err := s.JSON(want); err != nil || string(got) != p.text {
			t.Errorf("%s is shown as %s, %v; want %s", p.hex, got, err, p.text)
		}
		if got, err := s.Payload([]byte(p.text), ""); err != nil || string(got) != string(want) {
			t.Errorf("%s is written as %x, %v; want %s", p.text, got, err, p.hex)
		}
		if _, err := s.Payload(s.Example(""), ""); err != nil {
			t.Errorf("the example %s: %v", s.Example(""), err)
		}
	}
}

func TestPayloadOfWhatPeopleType(t *testing.T) {
	for _, p := range []struct{ schema, text, want string }{
		{amountType, `"12.5"`, "04e2"},
		{amountType, `"12,50"`, "a decimal number is expected"},
		{amountType, `12.505`, "the number would have to be rounded to 2 digits behind the point"},
		{amountType, `12345678`, "the number has more than 9 digits"},
		{`{"type":"record","name":"R","fields":[{"name":"a","type":` + amountType + `,"default":"1"}]}`, `{}`, "0231"},
		{`{"type":"record","name":"R","fields":[{"name":"a","type":"double","default":"+Infinity"}]}`, `{}`, "000000000000f07f"},
		{millisType, `"2026-01-01T01:00:00+01:00"`, "80a0d5edee66"},
		{millisType, `"2026-01-01T00:00:00.0001Z"`, "the time cannot be written in steps of 1ms"},
		{millisType, `"2026-01-01 00:00:00+0000"`, "80a0d5edee66"},
		{millisType, `"2026-01-01 00:00:00"`, `a time such as "2026-01-31T13:45:00Z" is expected`},
		{`[` + millisType + `,"string"]`, `"2026-01-01 00:00:00Z"`, "0228" + hex.EncodeToString([]byte("2026-01-01 00:00:00Z"))},
		{`["null","long"]`, `1200.0`, "02e012"},
		{`["long","double"]`, `1200.0`, "020000000000c09240"},
		{`"long"`, `1200.5`, "a whole number of 64 bits is expected"},
		{`"long"`, `1.7e+18`, "a whole number of 64 bits is expected"},
		{`["null",` + amountType + `]`, `{"bytes":"09"}`, `the decimal "09" is ambiguous: ` + decimalAdvice},
		{`[{"type":"fixed","name":"F","size":2,"logicalType":"decimal","precision":4}]`, `{"F":"09"}`, `the decimal "09" is ambiguous: ` + decimalAdvice},
		{`["null",` + amountType + `]`, `{"bytes":"9.00"}`, "02040384"},
		{`["null",` + amountType + `]`, `{"bytes":9}`, "02040384"},
		{`["null",` + amountType + `]`, `"9.0"`, "02040384"},
		{`["int","long"]`, `{"long":1}`, "0202"},
		{chainType, `{"id":1,"next":{"n.Link":{"id":2}}}`, "02020400"},
		{chainType, `{"id":1,"next":{"id":2147483648}}`, "$.next.id: a whole number of 32 bits is expected"},
		{chainType, `{"id":1,"nxet":null}`, "$.nxet: n.Link has no such field"},
		{chainType, `{}`, "$.id: the field is missing and has no default"},
		{chainType, `{"id":1`, "this is not JSON: unexpected end of JSON input"},
	} {
		b, err := parse(t, p.schema).Payload([]byte(p.text), "")
		if hex.EncodeToString(b) != p.want && fmt.Sprint(err) != p.want {
			t.Errorf("%s: %x, %v; want %s", p.text, b, err, p.want)
		}
	}
}

func TestAQuotedDecimalWithoutAPointIsRejected(t *testing.T) {
	for text, rejected := range map[string]bool{`"09"`: true, `"9.0"`: false, `9`: false, `"nine"`: false, `{"string":"09"}`: false} {
		if _, err := parse(t, `[`+amountType+`,"string"]`).Payload([]byte(text), ""); (err != nil) != rejected {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestPayloadIsBounded(t *testing.T) {
	testutil.OnlyInFull(t, "it spends the whole budget of the search for branches")
	s := parse(t, `{"type":"record","name":"A","fields":[{"name":"x","type":["A",{"type":"record","name":"B","fields":[{"name":"x","type":["A","B"]}]}]}]}`)
	if _, err := s.Payload([]byte(strings.Repeat(`{"x":`, 60)+"1"+strings.Repeat("}", 60)), ""); err != errCostly {
		t.Errorf("60 levels of unions that all may fit: %v", err)
	}
}

// FuzzPayload wants valid JSON of every payload, and that all that is written can be read.
func FuzzPayload(f *testing.F) {
	for _, p := range payloads {
		b, _ := hex.DecodeString(p.hex)
		f.Add(p.schema, []byte(p.text), b)
	}
	f.Fuzz(func(t *testing.T, schema string, text, payload []byte) {
		parsed, err := Format{}.Parse(schema, nil)
		if err != nil {
			return
		}
		s := parsed.(*Schema)
		if shown, err := s.JSON(payload); err == nil && !json.Valid(shown) || !json.Valid(s.Example("")) {
			t.Errorf("%x is shown as %s, the example is %s", payload, shown, s.Example(""))
		}
		if written, err := s.Payload(text, ""); err == nil {
			if _, err := s.JSON(written); err != nil && err != errLarge {
				t.Errorf("%s is written as %x: %v", text, written, err)
			}
		}
	})
}
