package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/internal/text"
)

// What a schema may cost.
const (
	maxText    = 1 << 20
	maxNesting = 200
	// maxObjects bounds the schemas inside a schema, each of which is an object.
	maxObjects = 10_000
	// maxDigits and maxExponent bound numbers, which are compared exactly.
	maxDigits   = 400
	maxExponent = 400
)

// object is a JSON object that remembers the order of its members.
type object struct {
	names  []string
	values map[string]any
}

// reader makes a tree of a text: objects, []any, string, json.Number, bool and nil.
type reader struct {
	*json.Decoder
	objects int
}

func parseTree(source string) (any, error) {
	if len(source) > maxText {
		return nil, fmt.Errorf("the schema has %d bytes; %d are allowed", len(source), maxText)
	}
	if !utf8.ValidString(source) || strings.ContainsRune(source, 0) {
		return nil, errors.New("the schema is not UTF-8 text")
	}
	source = text.TrimMark(source)
	if strings.TrimSpace(source) == "" {
		return nil, errors.New("the schema is empty")
	}
	r := &reader{Decoder: json.NewDecoder(strings.NewReader(source))}
	r.UseNumber()
	tree, err := r.value(0)
	if err == nil {
		if _, err = r.Token(); errors.Is(err, io.EOF) {
			return tree, nil
		}
		err = errors.New("there is more after the end of the schema")
	}
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		before := source[:min(int(r.InputOffset()), len(source))]
		err = fmt.Errorf("the schema is not JSON: after line %d: %w", 1+strings.Count(before, "\n"), err)
	}
	return nil, err
}

func (r *reader) value(depth int) (any, error) {
	token, err := r.Token()
	if err != nil {
		return nil, err
	}
	if depth > maxNesting {
		return nil, fmt.Errorf("the schema is more than %d levels deep", maxNesting)
	}
	switch token := token.(type) {
	case json.Delim:
		if token == '{' {
			return r.object(depth)
		}
		return r.array(depth)
	case json.Number:
		return token, checkNumber(string(token))
	}
	return token, nil
}

func (r *reader) object(depth int) (any, error) {
	if r.objects++; r.objects > maxObjects {
		return nil, fmt.Errorf("the schema has more than %d objects", maxObjects)
	}
	o := &object{values: map[string]any{}}
	for r.More() {
		token, err := r.Token()
		if err != nil {
			return nil, err
		}
		name, ok := token.(string)
		if !ok {
			return nil, errors.New("the name of a member is not a string")
		}
		value, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		if _, again := o.values[name]; !again {
			o.names = append(o.names, name)
		}
		o.values[name] = value // The last one counts, as in every parser that takes two.
	}
	_, err := r.Token()
	return o, err
}

func (r *reader) array(depth int) (any, error) {
	all := []any{}
	for r.More() {
		value, err := r.value(depth + 1)
		if err != nil {
			return nil, err
		}
		all = append(all, value)
	}
	_, err := r.Token()
	return all, err
}

func checkNumber(number string) error {
	digits, exponent, ok := strings.Cut(strings.ToLower(number), "e")
	e, err := 0, error(nil)
	if ok {
		e, err = strconv.Atoi(exponent)
	}
	if err != nil || len(digits) > maxDigits || e > maxExponent || e < -maxExponent {
		return fmt.Errorf("the number %.20s... is out of range", number)
	}
	return nil
}

// role says what the members of an object are.
type role int

const (
	keywords role = iota
	names         // of properties or definitions
	data
)

// below is what the members of a keyword's value are, if that is an object.
func (r role) below(name string) role {
	switch r {
	case data:
		return data
	case names:
		return keywords
	case keywords:
	}
	switch name {
	case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas", "dependentRequired":
		return names
	case "default", "const", "enum", "examples":
		return data
	}
	return keywords
}

// counts are the keywords that the compiler keeps in an int. A number above largestCount would wrap around.
var (
	counts       = []string{"minLength", "maxLength", "minItems", "maxItems", "minContains", "maxContains", "minProperties", "maxProperties"}
	largestCount = big.NewRat(math.MaxInt, 1)
)

// plain gives a tree the types that the compiler of schemas knows. It leaves out what other
// registries overlook and the compiler would refuse: doubles in lists that are sets, a list of no
// required properties, and "required": true, which had a meaning before draft 4.
func plain(tree any, at role) any {
	switch tree := tree.(type) {
	case *object:
		all := make(map[string]any, len(tree.names))
		for name, value := range tree.values {
			if at == keywords && (name == "required" || name == "enum") {
				list, isList := value.([]any)
				if isList {
					value = distinct(list)
				}
				if _, isBool := value.(bool); name == "required" && (isBool || isList && len(list) == 0) {
					continue
				}
			}
			if dialect, ok := value.(string); ok && at == keywords && name == "$schema" {
				value = draftOf(dialect)
			}
			if n, ok := value.(json.Number); ok && at == keywords && slices.Contains(counts, name) && number(n).Cmp(largestCount) > 0 {
				value = json.Number(largestCount.RatString())
			}
			all[name] = plain(value, at.below(name))
		}
		return all
	case []any:
		all := make([]any, len(tree))
		for i, value := range tree {
			all[i] = plain(value, at)
		}
		return all
	}
	return tree
}

func distinct(list []any) []any {
	seen := map[string]bool{}
	return slices.DeleteFunc(slices.Clone(list), func(item any) bool {
		name := key(item)
		again := seen[name]
		seen[name] = true
		return again
	})
}

// key is the same for two values if and only if they are equal.
func key(value any) string {
	var b strings.Builder
	write(&b, value, true)
	return b.String()
}

// decimal writes a number without exponent and needless zeros. Its size is bounded by
// [checkNumber].
func decimal(number string) string {
	r, ok := new(big.Rat).SetString(number)
	if !ok {
		return number
	}
	if r.IsInt() {
		return r.Num().String()
	}
	mantissa, exponent, _ := strings.Cut(strings.ToLower(number), "e")
	_, fraction, _ := strings.Cut(mantissa, ".")
	e, _ := strconv.Atoi(exponent) // No exponent is 0.
	return strings.TrimRight(r.FloatString(max(len(fraction)-e, 1)), "0")
}

// write prints a tree without spaces. Sorted also gives members an order and numbers a form.
func write(b *strings.Builder, tree any, sorted bool) {
	switch tree := tree.(type) {
	case *object:
		names := tree.names
		if sorted {
			names = slices.Sorted(slices.Values(names))
		}
		b.WriteByte('{')
		for i, name := range names {
			if i > 0 {
				b.WriteByte(',')
			}
			writeString(b, name)
			b.WriteByte(':')
			write(b, tree.values[name], sorted)
		}
		b.WriteByte('}')
	case map[string]any:
		write(b, &object{slices.Collect(maps.Keys(tree)), tree}, true)
	case []any:
		b.WriteByte('[')
		for i, value := range tree {
			if i > 0 {
				b.WriteByte(',')
			}
			write(b, value, sorted)
		}
		b.WriteByte(']')
	case string:
		writeString(b, tree)
	case json.Number:
		if sorted {
			b.WriteString(decimal(tree.String()))
			return
		}
		b.WriteString(tree.String())
	case bool:
		b.WriteString(strconv.FormatBool(tree))
	case nil:
		b.WriteString("null")
	}
}

func writeString(b *strings.Builder, s string) {
	encoder := json.NewEncoder(trimmed{b})
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(s) // A string always has a form, and a builder takes it.
}

// trimmed drops the line end that an encoder writes after a value.
type trimmed struct{ *strings.Builder }

func (t trimmed) Write(p []byte) (int, error) {
	_, err := t.Builder.Write(p[:len(p)-1])
	return len(p), err
}
