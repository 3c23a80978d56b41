package lint

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/released"
)

// The list has the names that docs/go-packages.md supports. It grows by hand, so that a release promises no name by accident.
func TestPromisedGoAPI(t *testing.T) {
	t.Setenv("GREGOR_RENEW_PROMISE", "")
	list := released.Read(t, "go")
	list.Check(t, goAPI(promisedPackages(t, list)))
}

// The chart's schema rejects unknown values, so it names all of them.
func TestPromisedChartValues(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root(t), "charts", "gregor", "values.schema.json"))
	if err != nil {
		t.Fatal(err)
	}
	var schema valueSchema
	if err := json.Unmarshal(text, &schema); err != nil {
		t.Fatal(err)
	}
	released.Read(t, "chart").Check(t, schema.facts("", schema.Definitions))
}

type valueSchema struct {
	Ref                     string `json:"$ref"`
	Type                    any
	Enum                    []any
	Items                   *valueSchema
	AdditionalProperties    json.RawMessage
	Properties, Definitions map[string]valueSchema
	OneOf, AnyOf            []valueSchema
}

// facts has a line for each type and each choice of a value, so that a further type or choice is an addition.
func (s valueSchema) facts(path string, definitions map[string]valueSchema) (facts []string) {
	if s.Ref != "" {
		s = definitions[strings.TrimPrefix(s.Ref, "#/definitions/")]
	}
	if path != "" {
		facts = append(facts, path)
		for kind := range strings.FieldsSeq(strings.Trim(fmt.Sprint(s.Type), "[]")) {
			if s.Type != nil {
				facts = append(facts, path+" takes "+kind)
			}
		}
	}
	for _, choice := range s.Enum {
		facts = append(facts, fmt.Sprintf("%s can be %#v", path, choice))
	}
	for name, property := range s.Properties {
		facts = append(facts, property.facts(path+"."+name, definitions)...)
	}
	if s.Items != nil {
		facts = append(facts, s.Items.facts(path+"[]", definitions)...)
	}
	if entry := (valueSchema{}); json.Unmarshal(s.AdditionalProperties, &entry) == nil { // a schema, and not false
		facts = append(facts, entry.facts(path+".*", definitions)...)
	}
	for _, alternative := range slices.Concat(s.OneOf, s.AnyOf) {
		facts = append(facts, alternative.facts(path, definitions)...)
	}
	return facts
}

// failures records what a check reports.
type failures struct {
	testing.TB
	text string
}

func (f *failures) Errorf(format string, args ...any) { f.text += fmt.Sprintf(format, args...) }

func TestBrokenPromiseFailsAndIsNotRenewed(t *testing.T) {
	t.Setenv("GREGOR_RENEW_PROMISE", "1")
	list := released.List{Path: filepath.Join(t.TempDir(), "flags.txt"), Lines: []string{"--kept", "--lost"}}
	broken := &failures{TB: t}
	list.Check(broken, []string{"--new", "--kept"})
	if !strings.Contains(broken.text, "\t--lost\n") || strings.Contains(broken.text, "--kept") || !strings.Contains(broken.text, "release/promise/flags.txt") {
		t.Errorf("the check reported %q", broken.text)
	}
	if _, err := os.Stat(list.Path); err == nil {
		t.Error("the renewal wrote a list without the lost line")
	}
	list.Check(t, []string{"--new", "--lost", "--kept", "--new"})
	if text, err := os.ReadFile(list.Path); string(text) != "--kept\n--lost\n--new\n" {
		t.Errorf("the renewal wrote %q: %v", text, err)
	}
}
