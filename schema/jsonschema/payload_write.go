package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"
	errorkind "github.com/santhosh-tekuri/jsonschema/v6/kind"
	"golang.org/x/text/language"
	"golang.org/x/text/message"

	"github.com/gregor-broker/gregor/schema/registry"
)

var _ registry.Encoder = (*schema)(nil)

// maxChecks bounds the work on one record. With $ref, a short schema can double it at each level.
const maxChecks = 500_000

var errManyChecks = errors.New("it would take too long to check the record against this schema")

// Payload is the JSON without spaces, if the schema allows it.
func (s *schema) Payload(text []byte, _ string) ([]byte, error) {
	if _, err := parseTree(string(text)); err != nil { // A record has the bounds of a schema.
		return nil, errors.New(strings.ReplaceAll(err.Error(), "the schema", "the record"))
	}
	v, err := js.UnmarshalJSON(strings.NewReader(string(text)))
	if err != nil {
		return nil, fmt.Errorf("the record is not JSON: %w", err)
	}
	checks := &checkCounter{unmatched: map[string]bool{}}
	if checks.add(s.root, v, 0); checks.count > maxChecks || s.whole != "" {
		return nil, errManyChecks
	}
	if invalid, ok := errors.AsType[*js.ValidationError](s.root.Validate(v)); ok {
		if cause := checks.firstCause(invalid); cause != nil {
			return nil, fmt.Errorf("%s: %s", pointer(cause.InstanceLocation), cause.ErrorKind.LocalizedString(message.NewPrinter(language.English)))
		}
	}
	return s.JSON(text)
}

// checkCounter counts the most checks that a validation can make. The validator cannot be stopped.
type checkCounter struct {
	count int
	// unmatched are the patterns that Go cannot match. No record is refused for them.
	unmatched map[string]bool
}

// add takes any keyword's value. Those that are no schema cost next to nothing.
func (c *checkCounter) add(keyword, v any, depth int) {
	s, _ := keyword.(*js.Schema)
	if s == nil || c.count > maxChecks {
		return
	}
	if c.count++; depth > 10*maxNesting {
		c.count += maxChecks
	}
	if p, ok := s.Pattern.(*pattern); ok && p.re == nil {
		c.unmatched[p.text] = true
	}
	for _, part := range slices.Concat([]*js.Schema{s.Ref, s.RecursiveRef, s.Not, s.If, s.Then, s.Else}, s.AllOf, s.AnyOf, s.OneOf) {
		c.add(part, v, depth+1)
	}
	if s.DynamicRef != nil {
		c.add(s.DynamicRef.Ref, v, depth+1)
	}
	switch v := v.(type) {
	case string:
		c.count += len(v) / 64
	case map[string]any:
		c.addMembers(s, v, depth+1)
	case []any:
		c.addItems(s, v, depth+1)
	}
}

func (c *checkCounter) addMembers(s *js.Schema, members map[string]any, depth int) {
	for name, member := range members {
		if c.count++; c.count > maxChecks {
			return
		}
		c.add(s.PropertyNames, name, depth)
		c.add(s.Dependencies[name], members, depth)
		c.add(s.DependentSchemas[name], members, depth)
		for _, part := range []any{s.Properties[name], s.AdditionalProperties, s.UnevaluatedProperties} {
			c.add(part, member, depth)
		}
		for _, part := range s.PatternProperties {
			c.add(part, member, depth)
		}
	}
}

func (c *checkCounter) addItems(s *js.Schema, items []any, depth int) {
	tuple, ok := s.Items.([]*js.Schema)
	if !ok {
		tuple = s.PrefixItems
	}
	c.count += len(items)
	for i, item := range items {
		if i < len(tuple) {
			c.add(tuple[i], item, depth)
		}
		for _, part := range []any{s.Items, s.Items2020, s.AdditionalItems, s.UnevaluatedItems, s.Contains} {
			c.add(part, item, depth)
		}
	}
}

// firstCause is nil if only unmatched patterns speak against the record.
func (c *checkCounter) firstCause(e *js.ValidationError) (first *js.ValidationError) {
	oneSuffices := false
	switch k := e.ErrorKind.(type) {
	case *errorkind.Pattern:
		if c.unmatched[k.Want] {
			return nil
		}
	case *errorkind.AnyOf, *errorkind.OneOf:
		oneSuffices = true
	}
	if len(e.Causes) == 0 {
		return e
	}
	for _, cause := range e.Causes {
		found := c.firstCause(cause)
		if found == nil && oneSuffices {
			return nil
		}
		if first == nil {
			first = found
		}
	}
	return first
}

// Example has every property with a value of its type, format or choices. It does not heed limits and patterns.
func (s *schema) Example(string) []byte { return appendExample(nil, s.root, nil) }

var typeExamples = map[string]string{"string": `""`, "integer": "0", "number": "0", "boolean": "false", "array": "[]", "object": "{}"}

// formatExamples are for the common formats that refuse an empty string.
var formatExamples = map[string]string{
	"date": `"2026-01-31"`, "time": `"13:45:00Z"`, "date-time": `"2026-01-31T13:45:00Z"`, "duration": `"PT1H"`,
	"uuid": `"00000000-0000-0000-0000-000000000000"`, "email": `"name@example.com"`, "hostname": `"example.com"`,
	"uri": `"https://example.com"`, "iri": `"https://example.com"`, "ipv4": `"192.0.2.1"`, "ipv6": `"2001:db8::1"`,
}

// appendExample does not enter the schemas again that it is inside of.
func appendExample(b []byte, s *js.Schema, inside []*js.Schema) []byte {
	const maxExample = 32 << 10
	if len(b) > maxExample || len(inside) > maxNesting || slices.Contains(inside, s) {
		return append(b, "null"...)
	}
	inside = append(inside, s)
	switch parts := slices.Concat(s.AllOf, s.AnyOf, s.OneOf); {
	case s.Const != nil:
		return appendValue(b, *s.Const)
	case s.Enum != nil && len(s.Enum.Values) > 0:
		return appendValue(b, s.Enum.Values[0])
	case len(s.Properties) > 0:
		separator := byte('{')
		for _, name := range slices.Sorted(maps.Keys(s.Properties)) {
			b = appendExample(append(registry.AppendText(append(b, separator), name), ':'), s.Properties[name], inside)
			separator = ','
		}
		return append(b, '}')
	case s.Ref != nil:
		return appendExample(b, s.Ref, inside)
	case len(parts) > 0: // Generators put null first.
		return appendExample(b, parts[len(parts)-1], inside)
	case s.Types != nil:
		for _, name := range s.Types.ToStrings() {
			if name == "string" && s.Format != nil && formatExamples[s.Format.Name] != "" {
				return append(b, formatExamples[s.Format.Name]...)
			}
			if example, ok := typeExamples[name]; ok {
				return append(b, example...)
			}
		}
	}
	return append(b, "null"...)
}

func appendValue(b []byte, value any) []byte {
	if text, ok := value.(string); ok {
		return registry.AppendText(b, text)
	}
	text, _ := json.Marshal(value) // it came out of JSON
	return append(b, text...)
}
