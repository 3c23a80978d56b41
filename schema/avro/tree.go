package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/registry"
)

// value is a value of JSON that keeps the order of its members. One of members, items and
// scalar is set.
type value struct {
	object  bool
	members []member
	array   bool
	items   []*value
	// scalar is a string, a json.Number, a bool or nil.
	scalar any
}

type member struct {
	name  string
	value *value
}

// deepest is how deep a schema may be nested: no person writes one, and each level costs
// a little of every step after this.
const deepest = 500

var errDeep = fmt.Errorf("the schema is nested more than %d levels deep", deepest)

// parseJSON reads one value and nothing behind it.
func parseJSON(source string) (*value, error) {
	d := json.NewDecoder(bytes.NewReader(withoutComments(text.TrimMark(source))))
	d.UseNumber()
	v, err := readValue(d, 0)
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("the schema is no JSON: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("the schema is no JSON: something follows its end")
	}
	return v, nil
}

// withoutComments puts a space for each comment, which Java's Avro allows in a schema.
func withoutComments(text string) []byte {
	out := make([]byte, 0, len(text))
	for quoted := false; text != ""; {
		switch {
		case quoted && text[0] == '\\' && len(text) > 1:
			out, text = append(out, text[:2]...), text[2:]
		case !quoted && strings.HasPrefix(text, "//"):
			end := strings.IndexAny(text, "\r\n")
			if end < 0 {
				return out
			}
			text = text[end:]
		case !quoted && strings.HasPrefix(text, "/*"):
			_, rest, closed := strings.Cut(text[2:], "*/")
			if !closed {
				return append(out, text...)
			}
			out, text = append(out, ' '), rest
		default:
			quoted = quoted != (text[0] == '"')
			out, text = append(out, text[0]), text[1:]
		}
	}
	return out
}

func readValue(d *json.Decoder, depth int) (*value, error) {
	if depth > deepest {
		return nil, errDeep
	}
	t, err := d.Token()
	if err != nil {
		return nil, err
	}
	switch t {
	case json.Delim('['):
		v := &value{array: true}
		for d.More() {
			item, err := readValue(d, depth+1)
			if err != nil {
				return nil, err
			}
			v.items = append(v.items, item)
		}
		_, err = d.Token()
		return v, err
	case json.Delim('{'):
		v := &value{object: true}
		for d.More() {
			name, err := d.Token()
			if err != nil {
				return nil, err
			}
			item, err := readValue(d, depth+1)
			if err != nil {
				return nil, err
			}
			v.members = append(v.members, member{name.(string), item})
		}
		_, err = d.Token()
		return v, err
	}
	return &value{scalar: t}, nil
}

func (v *value) isNull() bool { return !v.object && !v.array && v.scalar == nil }

// sorted returns a copy with the members of all objects in the order of their names.
func (v *value) sorted() *value {
	out := &value{object: v.object, array: v.array, scalar: v.scalar}
	for _, item := range v.items {
		out.items = append(out.items, item.sorted())
	}
	for _, m := range v.members {
		out.members = append(out.members, member{m.name, m.value.sorted()})
	}
	slices.SortStableFunc(out.members, func(a, b member) int { return strings.Compare(a.name, b.name) })
	return out
}

// get finds a member. The last of several wins, as in every parser.
func (v *value) get(name string) *value {
	if v == nil {
		return nil
	}
	for i := len(v.members) - 1; i >= 0; i-- {
		if v.members[i].name == name {
			return v.members[i].value
		}
	}
	return nil
}

// text is a string, "" for all else.
func (v *value) text() string {
	if v == nil {
		return ""
	}
	s, _ := v.scalar.(string)
	return s
}

// append writes the value as it is, without spaces.
func (v *value) append(b []byte) []byte {
	switch {
	case v.object:
		b = append(b, '{')
		for i, m := range v.members {
			if i > 0 {
				b = append(b, ',')
			}
			b = append(registry.AppendText(b, m.name), ':')
			b = m.value.append(b)
		}
		return append(b, '}')
	case v.array:
		b = append(b, '[')
		for i, item := range v.items {
			if i > 0 {
				b = append(b, ',')
			}
			b = item.append(b)
		}
		return append(b, ']')
	}
	switch s := v.scalar.(type) {
	case string:
		return registry.AppendText(b, s)
	case nil:
		return append(b, "null"...)
	default:
		return fmt.Append(b, s)
	}
}
