package jsonschema

import (
	"bytes"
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
	"github.com/gregor-broker/gregor/schema/internal/jsontree"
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

// parseTree reads a schema or a record. No object of the tree repeats a name.
func parseTree(source string) (*jsontree.Value, error) {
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
	d := &limitedDecoder{Decoder: json.NewDecoder(strings.NewReader(source))}
	tree, err := jsontree.Read(d.Decoder, d.beginValue)
	if err == nil {
		if _, err = d.Token(); errors.Is(err, io.EOF) {
			dropRepeatedNames(tree)
			return tree, nil
		}
		err = errors.New("there is more after the end of the schema")
	}
	var syntax *json.SyntaxError
	if errors.As(err, &syntax) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		before := source[:min(int(d.InputOffset()), len(source))]
		err = fmt.Errorf("the schema is not JSON: after line %d: %w", 1+strings.Count(before, "\n"), err)
	}
	return nil, err
}

// limitedDecoder ends the reading of a text that exceeds a limit.
type limitedDecoder struct {
	*json.Decoder
	objects int
}

func (d *limitedDecoder) beginValue(depth int) (json.Token, error) {
	first, err := d.Token()
	if err != nil {
		return nil, err
	}
	if depth > maxNesting {
		return nil, fmt.Errorf("the schema is more than %d levels deep", maxNesting)
	}
	if number, ok := first.(json.Number); ok {
		return first, checkNumber(string(number))
	}
	if first == json.Delim('{') {
		if d.objects++; d.objects > maxObjects {
			return nil, fmt.Errorf("the schema has more than %d objects", maxObjects)
		}
	}
	return first, nil
}

// dropRepeatedNames gives each name the place of its first member and the value of its last, as every parser does that takes two.
func dropRepeatedNames(v *jsontree.Value) {
	for _, item := range v.Items {
		dropRepeatedNames(item)
	}
	kept, places := v.Members[:0], map[string]int{}
	for _, m := range v.Members {
		dropRepeatedNames(m.Value)
		if i, repeated := places[m.Name]; repeated {
			kept[i] = m
		} else {
			places[m.Name], kept = len(kept), append(kept, m)
		}
	}
	v.Members = kept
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

// plain prepares a plain tree for the compiler of schemas. It leaves out what other
// registries overlook and the compiler would refuse: doubles in lists that are sets, a list of no
// required properties, and "required": true, which had a meaning before draft 4.
func plain(tree any, at role) any {
	switch tree := tree.(type) {
	case map[string]any:
		all := make(map[string]any, len(tree))
		for name, value := range tree {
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

// key is the same for two plain values if and only if they are equal.
func key(value any) string { return compact(normalized(value)) }

// normalized makes a tree of a plain value, in which members have an order and numbers a form.
func normalized(value any) *jsontree.Value {
	v := &jsontree.Value{}
	switch value := value.(type) {
	case map[string]any:
		v.Object = true
		for _, name := range slices.Sorted(maps.Keys(value)) {
			v.Members = append(v.Members, jsontree.Member{Name: name, Value: normalized(value[name])})
		}
	case []any:
		v.Array = true
		for _, item := range value {
			v.Items = append(v.Items, normalized(item))
		}
	case json.Number:
		v.Scalar = json.Number(decimal(value.String()))
	default:
		v.Scalar = value
	}
	return v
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

// compact writes a tree without spaces.
func compact(tree *jsontree.Value) string { return string(tree.Append(nil, appendString)) }

func appendString(b []byte, s string) []byte {
	out := bytes.NewBuffer(b)
	encoder := json.NewEncoder(out)
	encoder.SetEscapeHTML(false)
	_ = encoder.Encode(s) // A string always has a form, and a buffer takes it.
	return bytes.TrimSuffix(out.Bytes(), []byte("\n"))
}
