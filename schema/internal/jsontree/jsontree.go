// Package jsontree reads JSON into a tree that keeps the order of members and the spelling of numbers, as the canonical form of a
// schema requires.
package jsontree

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Value is an object, an array or a scalar.
type Value struct {
	Object bool
	// Members may repeat a name.
	Members []Member
	Array   bool
	Items   []*Value
	// Scalar is a string, a json.Number, a bool or nil.
	Scalar any
}

// Member is a member of an object.
type Member struct {
	Name  string
	Value *Value
}

// Read reads the next value of d. begin reads the first token of each value from d, and gets the value's depth, from 0 on. That is
// where the caller applies its limits. It must limit the depth, because all functions of a tree are recursive.
func Read(d *json.Decoder, begin func(depth int) (json.Token, error)) (*Value, error) {
	d.UseNumber()
	return read(d, begin, 0)
}

func read(d *json.Decoder, begin func(int) (json.Token, error), depth int) (*Value, error) {
	first, err := begin(depth)
	if err != nil {
		return nil, err
	}
	v := &Value{Object: first == json.Delim('{'), Array: first == json.Delim('[')}
	if !v.Object && !v.Array {
		v.Scalar = first
		return v, nil
	}
	for d.More() {
		var name json.Token
		if v.Object {
			if name, err = d.Token(); err != nil {
				return nil, err
			}
		}
		inner, err := read(d, begin, depth+1)
		if err != nil {
			return nil, err
		}
		if v.Object {
			v.Members = append(v.Members, Member{name.(string), inner})
		} else {
			v.Items = append(v.Items, inner)
		}
	}
	_, err = d.Token()
	return v, err
}

// Get finds a member, and returns nil if there is none, or if v is nil. The last of several wins, as in every parser.
func (v *Value) Get(name string) *Value {
	if v == nil {
		return nil
	}
	for _, m := range slices.Backward(v.Members) {
		if m.Name == name {
			return m.Value
		}
	}
	return nil
}

// Text returns the string that v is, and "" for anything else, including a nil v.
func (v *Value) Text() string {
	if v == nil {
		return ""
	}
	s, _ := v.Scalar.(string)
	return s
}

// IsTrue reports whether v is the value true. v may be nil.
func (v *Value) IsTrue() bool { return v != nil && v.Scalar == true }

// IsNull reports whether v is the value null.
func (v *Value) IsNull() bool { return !v.Object && !v.Array && v.Scalar == nil }

// Texts returns the strings among the items of v, which may be nil.
func (v *Value) Texts() (texts []string) {
	if v == nil {
		return nil
	}
	for _, item := range v.Items {
		if text, ok := item.Scalar.(string); ok {
			texts = append(texts, text)
		}
	}
	return texts
}

// SetTexts makes a member an array of strings, and removes the member if there are none.
func (v *Value) SetTexts(name string, texts []string) {
	list := Value{Array: true}
	for _, text := range texts {
		list.Items = append(list.Items, &Value{Scalar: text})
	}
	switch old := v.Get(name); {
	case len(texts) == 0:
		v.Members = slices.DeleteFunc(v.Members, func(m Member) bool { return m.Name == name })
	case old != nil:
		*old = list
	default:
		v.Members = append(v.Members, Member{name, &list})
	}
}

// Sorted returns a copy with the members of all objects in the order of their names.
func (v *Value) Sorted() *Value {
	out := &Value{Object: v.Object, Array: v.Array, Scalar: v.Scalar}
	for _, item := range v.Items {
		out.Items = append(out.Items, item.Sorted())
	}
	for _, m := range v.Members {
		out.Members = append(out.Members, Member{m.Name, m.Value.Sorted()})
	}
	slices.SortStableFunc(out.Members, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Plain returns a copy in the types of encoding/json: map[string]any, []any and the scalars.
func (v *Value) Plain() any {
	switch {
	case v.Object:
		members := make(map[string]any, len(v.Members))
		for _, m := range v.Members {
			members[m.Name] = m.Value.Plain()
		}
		return members
	case v.Array:
		items := make([]any, len(v.Items))
		for i, item := range v.Items {
			items[i] = item.Plain()
		}
		return items
	}
	return v.Scalar
}

// Append writes v without spaces. quote writes a string, because the stored schemas of each format have their own escapes.
func (v *Value) Append(b []byte, quote func([]byte, string) []byte) []byte {
	switch {
	case v.Object:
		b = append(b, '{')
		for i, m := range v.Members {
			if i > 0 {
				b = append(b, ',')
			}
			b = m.Value.Append(append(quote(b, m.Name), ':'), quote)
		}
		return append(b, '}')
	case v.Array:
		b = append(b, '[')
		for i, item := range v.Items {
			if i > 0 {
				b = append(b, ',')
			}
			b = item.Append(b, quote)
		}
		return append(b, ']')
	}
	switch s := v.Scalar.(type) {
	case string:
		return quote(b, s)
	case nil:
		return append(b, "null"...)
	default:
		return fmt.Append(b, s)
	}
}
