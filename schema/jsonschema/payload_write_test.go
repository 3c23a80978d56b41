package jsonschema

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

func encoderOf(t *testing.T, text string) registry.Encoder {
	t.Helper()
	s, err := Format{}.Parse(text, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s.(registry.Encoder)
}

func TestPayloadIsChecked(t *testing.T) {
	s := encoderOf(t, `{"required":["id"],"properties":{"id":{"type":"integer"},"code":{"oneOf":[{"type":"null"},{"type":"string","pattern":"^(?!x)"}]}}}`)
	for text, want := range map[string]string{
		`{ "id": 12345678901234567891, "code": "a" }`: `{"id":12345678901234567891,"code":"a"}`,
		string(s.Example("")):                         `{"code":"","id":0}`,
		`{"id":"1","code":"a"}`:                       "#/id: got string, want integer",
		`{}`:                                          "#: missing property 'id'",
		`{"id":`:                                      "the record is not JSON",
	} {
		if got, err := s.Payload([]byte(text), ""); string(got) != want && !strings.HasPrefix(fmt.Sprint(err), want) {
			t.Errorf("%s: %s, %v; want %s", text, got, err, want)
		}
	}
}

func TestPayloadIsBounded(t *testing.T) {
	s := encoderOf(t, `{"items":{"allOf":[{"$ref":"#"},{"$ref":"#"}]}}`)
	if _, err := s.Payload([]byte(strings.Repeat("[", 60)+strings.Repeat("]", 60)), ""); err != errManyChecks {
		t.Errorf("checks that double 60 times: %v", err)
	}
}

func TestExampleFitsFormatsAndChoices(t *testing.T) {
	s := encoderOf(t, `{"properties":{"at":{"type":"string","format":"time"},"day":{"type":["null","string"],"format":"date"},
		"id":{"type":"string","format":"uuid"},"kind":{"const":7},"mail":{"type":"string","format":"email"},"n":{"type":"integer","format":"date"},
		"paid":{"type":"string","format":"date-time"},"site":{"type":"string","format":"uri"},"state":{"type":"string","enum":["<new>","paid"]}}}`)
	example := s.Example("")
	if _, err := s.Payload(example, ""); err != nil || !strings.Contains(string(example), `"<new>"`) {
		t.Errorf("%s: %v", example, err)
	}
}
