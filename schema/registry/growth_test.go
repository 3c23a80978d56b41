package registry_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

// countingParser keeps only fingerprints, like a parser whose cache is too small for the subject.
type countingParser struct {
	parses *int
	kept   fingerprints
}

type fingerprints map[[2]any]registry.Fingerprint

func (p countingParser) Fingerprint(source *registry.Source, resolved bool, take func() registry.Fingerprint) registry.Fingerprint {
	key := [2]any{source, resolved}
	if _, ok := p.kept[key]; !ok {
		p.kept[key] = take()
	}
	return p.kept[key]
}

func (p countingParser) Parse(kind, text string, refs []registry.Reference) (registry.Schema, error) {
	*p.parses++
	return parser{}.Parse(kind, text, refs)
}

func (p countingParser) Registered(kind string, source *registry.Source) (registry.Schema, error) {
	return p.Parse(kind, source.Text, source.References)
}

// parsesOf counts what it takes to decide on a registration.
func (t *topic) parsesOf(d registry.Draft, kept fingerprints) (parses int, _ error) {
	c, err := t.Consider(d)
	if err != nil {
		return 0, err
	}
	v, err := c.Judge(countingParser{&parses, kept})
	if err == nil {
		_, err = v.Plan()
	}
	return parses, err
}

func TestParsesDoNotGrowWithVersions(t *testing.T) {
	const money = `{"type":"fixed","name":"Money","size":8}`
	order := func(n int, total string) string {
		return fmt.Sprintf(`{"type":"record","name":"Order","doc":"build %d","fields":[{"name":"total","type":%s}]}`, n, total)
	}
	ref := registry.Ref{Name: "Money", Subject: "money", Version: 1}
	parses := func(versions int) map[string]int {
		s, kept := newTopic(), fingerprints{}
		register := func(d registry.Draft) {
			if _, err := s.register(d); err != nil {
				t.Fatal(err)
			}
		}
		register(draft("money", money))
		register(draft("other", `"int"`))
		for i := range versions {
			register(draft("orders", order(i, `"Money"`), ref))
		}
		drafts := map[string]registry.Draft{"new": draft("orders", order(-1, `"Money"`), ref), "inlined": draft("orders", order(-1, money))}
		for _, name := range []string{"new", "inlined"} {
			d := drafts[name]
			if _, err := s.parsesOf(d, kept); err != nil { // The first search takes the fingerprints.
				t.Fatal(err)
			}
			d.Normalize = true
			drafts[name+", normalized"] = d
		}
		// A hard delete in another subject does not cost the fingerprints.
		s.write([]registry.Record{{Key: []byte(`{"keytype":"SCHEMA","subject":"other","version":1,"magic":1}`)}})
		counts := map[string]int{}
		for name, d := range drafts {
			var err error
			if counts[name], err = s.parsesOf(d, kept); err != nil {
				t.Fatal(err)
			}
		}
		return counts
	}
	few, many := parses(10), parses(100)
	for name := range few {
		if many[name] != few[name] {
			t.Errorf("%s: %d parses with 10 versions, %d with 100", name, few[name], many[name])
		}
	}
}

func TestLargeTextIsNotParsed(t *testing.T) {
	parses, err := newTopic().parsesOf(draft("orders", `{"type":"string","doc":"`+strings.Repeat("x", 1<<20)+`"}`), nil)
	if parses != 0 || err == nil || !strings.Contains(err.Error(), "1048576 are allowed") {
		t.Errorf("%d parses, error %v", parses, err)
	}
}

func TestLayoutOfAvroDoesNotCount(t *testing.T) {
	const padding = 1 << 20
	for name, text := range map[string]string{
		"whitespace": `{"type":` + strings.Repeat(" \t\r\n", padding/4) + `"string"}`,
		"comments":   `{"type":/* " ` + strings.Repeat("x", padding) + `*/"string"} // "` + strings.Repeat("x", padding),
		"escapes":    `{"type":"string","doc":"` + strings.Repeat(`\u00e9`, padding/5) + `"}`,
	} {
		if _, err := newTopic().register(draft("orders", text)); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	for name, text := range map[string]string{
		"spaces in a string":    `{"type":"string","doc":"\"` + strings.Repeat(" ", padding) + `"}`,
		"a comment in a string": `{"type":"string","doc":"/*","x":[` + strings.Repeat("0,", padding/2) + `0],"y":"*/"}`,
	} {
		if parses, err := newTopic().parsesOf(draft("orders", text), nil); parses != 0 || err == nil {
			t.Errorf("%s: %d parses, error %v", name, parses, err)
		}
	}
}
