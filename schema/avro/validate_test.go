package avro

import (
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/schema/schemacheck"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/verdicts"
)

func TestValidatorNamesThePlace(t *testing.T) {
	for _, c := range []struct{ schema, payload, want string }{
		{chainType, "\x02\x02\x04\x00", ""},
		{chainType, "\x02\x02", "/next/id is cut off"},
		{chainType, "\x02\x04", "/next is not a branch of its union"},
		{chainType, "\x02\x00\x00", "the payload continues after its last field"},
		{chainType, "\x80\x80\x80\x80\x10\x00", "/id is not an int"},
		{chainType, strings.Repeat("\x02", 200), "..." + strings.Repeat("/next", 23) + "/id is cut off"},
		{`{"type":"array","items":"boolean"}`, "\x02\x01\x01\x02\x02\x00", "/1 is not a boolean"},
		{`{"type":"map","values":"string"}`, "\x02\x0csecret\x02\xff\x00", "/* is not UTF-8"},
		{`{"type":"enum","name":"E","symbols":["A"]}`, "\x02", "the payload is not a symbol of its enum"},
		{`{"type":"string","logicalType":"uuid"}`, "\x14ciphertext", ""},
		{`"string"`, "\x01", "the payload has an invalid length"},
	} {
		if got := verdicts.Text(parse(t, c.schema).Validator(), c.payload); got != c.want {
			t.Errorf("%s, %q: %q, want %q", c.schema, c.payload, got, c.want)
		}
	}
}

func TestValidatorDoesNotAllocate(t *testing.T) {
	for _, p := range payloads {
		payload, _ := hex.DecodeString(p.hex)
		verdicts.WantNoAllocations(t, parse(t, p.schema).Validator(), payload)
	}
}

func TestValidatorIsBounded(t *testing.T) {
	doubling := `{"type":"record","name":"R0","fields":[]}`
	for i := 1; i <= 40; i++ {
		doubling = fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"a","type":%s},{"name":"b","type":"R%d"}]}`, i, doubling, i-1)
	}
	padding := make([]byte, testutil.Size(128<<10, 1<<20)) // the budget grows with the payload
	verdicts.WantBounded(t, parse(t, doubling).Validator(), padding, schemacheck.ErrBudget)
	verdicts.WantBounded(t, parse(t, `{"type":"array","items":"null"}`).Validator(), append(binary.AppendVarint(nil, 1<<31-1), padding...), schemacheck.ErrBudget)
	verdicts.WantBounded(t, parse(t, chainType).Validator(), slices.Repeat([]byte{2}, 1<<20), schemacheck.ErrDepth)
}

// toleratedByDecoder are violations of Avro's specification that the decoder shows anyway, because a viewer wants to see a wrong record.
var toleratedByDecoder = []string{"is not a boolean", "is not an int", "is not UTF-8", "has an invalid block size", "has an invalid number of elements"}

func compareWithDecoder(t interface{ Fatalf(string, ...any) }, s *Schema, payload []byte) {
	verdict := verdicts.Of(s.Validator(), payload)
	problem := verdicts.Problem(verdict)
	if verdict != nil && problem == "" || slices.Contains(toleratedByDecoder, problem) {
		return
	}
	if _, err := s.JSON(payload); (err == nil) != (verdict == nil) && err != errLarge && err != errDeepPayload {
		t.Fatalf("%s, %x: the validator says %v, and the decoder %v", s.Canonical(), payload, verdict, err)
	}
}

// drawType returns a schema, and a function that draws its values as JSON. The name makes named types unique.
func drawType(t *rapid.T, name string, depth int) (schema string, value func() string) {
	oneOf := func(values ...string) func() string {
		return func() string { return rapid.SampledFrom(values).Draw(t, "value") }
	}
	if depth == 0 {
		scalar := rapid.SampledFrom([][]string{
			{`"null"`, `null`},
			{`"boolean"`, `true`, `false`},
			{`"int"`, `0`, `-2147483648`, `2147483647`},
			{`"long"`, `64`, `-9223372036854775808`, `9223372036854775807`},
			{`"float"`, `1.5`},
			{`"double"`, `-0.1`},
			{`"string"`, `""`, `"Jürgen"`},
			{`"bytes"`, `""`, `"\u00ff"`},
			{`{"type":"enum","name":"` + name + `","symbols":["A","B"]}`, `"A"`, `"B"`},
			{`{"type":"fixed","name":"` + name + `","size":2}`, `"ab"`},
		}).Draw(t, "scalar")
		return scalar[0], oneOf(scalar[1:]...)
	}
	a, valueA := drawType(t, name+"a", depth-1)
	b, valueB := drawType(t, name+"b", rapid.IntRange(0, depth-1).Draw(t, "depth"))
	record := `{"type":"record","name":"` + name + `","fields":[{"name":"a","type":` + a + `},{"name":"b","type":` + b + `}]}`
	recordValue := func() string { return `{"a":` + valueA() + `,"b":` + valueB() + `}` }
	switch rapid.IntRange(0, 3).Draw(t, "kind") {
	case 0:
		return `{"type":"array","items":` + a + `}`, func() string { return oneOf(`[`+valueA()+`,`+valueA()+`]`, `[]`)() }
	case 1:
		return `{"type":"map","values":` + a + `}`, func() string { return oneOf(`{"key":`+valueA()+`}`, `{}`)() }
	case 2:
		return `["null",` + record + `]`, func() string { return oneOf(recordValue(), `null`)() }
	}
	return record, recordValue
}

func TestValidatorAgreesWithTheDecoder(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		text, value := drawType(rt, "T", rapid.IntRange(0, 4).Draw(rt, "depth"))
		s := parse(t, text)
		payload, err := s.Payload([]byte(value()), "")
		if err != nil {
			rt.Fatal(err)
		}
		if err := verdicts.Of(s.Validator(), payload); err != nil {
			rt.Fatalf("%s, the valid payload %x: %v", text, payload, err)
		}
		for range 20 {
			compareWithDecoder(rt, s, verdicts.Damage(rt, payload))
		}
	})
}

func FuzzValidator(f *testing.F) {
	for _, p := range payloads {
		payload, _ := hex.DecodeString(p.hex)
		f.Add(p.schema, payload)
	}
	f.Fuzz(func(t *testing.T, text string, payload []byte) {
		if s, err := (Format{}).Parse(text, nil); err == nil {
			compareWithDecoder(t, s.(*Schema), payload)
		}
	})
}
