package console

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/decimal"
	"github.com/gregor-broker/gregor/schema/registry"
)

// match says whether a record is one that somebody looks for.
type match func(*record) bool

// What a search may look at.
const (
	inValue  = "value"
	inKey    = "key"
	inJSON   = "json"
	inHeader = "header"
)

// newMatch reads what somebody typed; nil matches everything.
func newMatch(in, text string) (match, error) {
	if strings.TrimSpace(text) == "" {
		return nil, nil
	}
	switch in {
	case inKey:
		return matchKey(text), nil
	case inHeader:
		return matchHeader(text), nil
	case inJSON:
		all, err := parseConditions(text)
		if err != nil {
			return nil, err
		}
		return all.matches, nil
	}
	has := containing(text)
	return func(r *record) bool { return has(r.value()) }, nil
}

// containing looks for a text, also where JSON has escaped it. One without capitals finds them, too.
func containing(text string) func([]byte) bool {
	want, anyCase := []byte(text), strings.ToLower(text) == text
	has := func(b []byte) bool {
		return bytes.Contains(b, want) || anyCase && bytes.Contains(bytes.ToLower(b), want)
	}
	return func(b []byte) bool { return has(b) || bytes.IndexByte(b, '\\') >= 0 && has(unescaped(b)) }
}

// unescaped has the characters that JSON's escapes stand for, except \n and its like.
// Python writes all beyond ASCII as \u00fc, Go does so with & and <, and PHP writes \/.
func unescaped(b []byte) []byte {
	const unitSize = len(`\u00fc`)
	out := make([]byte, 0, len(b))
	for len(b) > 0 {
		size := 1
		switch r, ok := escapedUnit(b); {
		case ok:
			size = unitSize
			if low, _ := escapedUnit(b[size:]); utf16.DecodeRune(r, low) != utf8.RuneError {
				r, size = utf16.DecodeRune(r, low), 2*unitSize
			}
			out = utf8.AppendRune(out, r)
		case len(b) > 1 && b[0] == '\\' && strings.IndexByte(`\/"`, b[1]) >= 0:
			out, size = append(out, b[1]), 2
		default:
			out = append(out, b[0])
		}
		b = b[size:]
	}
	return out
}

// escapedUnit reads \u and four hexadecimal digits.
func escapedUnit(b []byte) (unit rune, ok bool) {
	var n [2]byte
	if len(b) < 6 || b[0] != '\\' || b[1] != 'u' {
		return 0, false
	}
	_, err := hex.Decode(n[:], b[2:6])
	return rune(n[0])<<8 | rune(n[1]), err == nil
}

// matchKey compares whole keys, as text, as the JSON of their schema, or as the number that the bytes are.
func matchKey(text string) match {
	want := []byte(text)
	number, err := strconv.ParseInt(strings.TrimSpace(text), 10, 64)
	asJSON, _ := json.Marshal(json.RawMessage(text)) // nil if the text is not JSON
	asString, _ := json.Marshal(text)
	return func(r *record) bool {
		if r.decodedKey.json != nil {
			if key, err := json.Marshal(json.RawMessage(r.decodedKey.json)); err == nil && (bytes.Equal(key, asJSON) || bytes.Equal(key, asString)) {
				return true
			}
		}
		if bytes.Equal(r.Key, want) {
			return true
		}
		if err != nil || len(r.Key) != 4 && len(r.Key) != 8 {
			return false
		}
		n, _ := binaryNumber(r.Key)
		return n == strconv.FormatInt(number, 10)
	}
}

// matchHeader looks for a header by its name, or with name=value by both.
func matchHeader(text string) match {
	name, value, both := strings.Cut(text, "=")
	name, value = strings.TrimSpace(name), strings.TrimSpace(value)
	has := containing(value)
	return func(r *record) bool {
		for _, h := range r.Headers {
			if string(h.Key) == name && (!both || has(h.Value)) {
				return true
			}
		}
		return false
	}
}

// query is a path into JSON with a comparison: $.order.items[*].sku == "A-1". Without a
// comparison it asks whether the path is there.
type query struct {
	path []step
	op   string
	// want is the text of a string, or of anything else in JSON. number, date and timeOfDay are set if it is one.
	want            string
	number          *decimal.Number
	date, timeOfDay *time.Time
	quoted          bool
}

// step is one part of a path: a field, an element, or with all every element or field.
type step struct {
	field string
	index int
	all   bool
}

const noIndex = -1

var errQuery = errors.New(`a query looks like this: $.order.id == 7, $.items[0].sku == "A-1", $.name contains ann, $.order, or $.paid == true && $.total > 100`)

// quotedField is the inside of ["name"] or ['name'], where the name may have a ].
var quotedField = regexp.MustCompile(`^("(?:\\.|[^"\\])*"|'[^']*')\]`)

func parseQuery(text string) (*query, error) {
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), "$")
	if !ok {
		return nil, errQuery
	}
	q := &query{}
	for rest != "" && (rest[0] == '.' || rest[0] == '[') {
		var s step
		var err error
		if s, rest, err = parseStep(rest); err != nil {
			return nil, err
		}
		q.path = append(q.path, s)
	}
	if rest = strings.TrimSpace(rest); rest == "" {
		return q, nil
	}
	for _, op := range []string{"==", "!=", ">=", "<=", "=", ">", "<", "~", "contains "} {
		if want, ok := strings.CutPrefix(rest, op); ok {
			return q.compare(strings.TrimSpace(op), strings.TrimSpace(want))
		}
	}
	return nil, errQuery
}

func (q *query) compare(op, want string) (*query, error) {
	q.op, q.want = map[string]string{"=": "==", "~": "contains"}[op], want
	if q.op == "" {
		q.op = op
	}
	if want == "" {
		return nil, errQuery
	}
	if n := len(want); n >= 2 && want[0] == '\'' && want[n-1] == '\'' {
		q.want, q.quoted = want[1:n-1], true
	} else if want[0] == '"' {
		if err := json.Unmarshal([]byte(want), &q.want); err != nil {
			return nil, fmt.Errorf("%s is no text in quotes", want)
		}
		q.quoted = true
	} else if n, ok := decimal.Parse(want); ok {
		q.number = &n
	}
	if at, ok := text.ParseDate(q.want, time.UTC); ok {
		q.date = &at
	} else if at, ok := text.ParseTimeOfDay(q.want); ok {
		q.timeOfDay = &at
	}
	return q, nil
}

func parseStep(rest string) (step, string, error) {
	s := step{index: noIndex}
	if rest[0] == '.' {
		rest = rest[1:]
		end := strings.IndexAny(rest, ".[ =!<>~")
		if end < 0 {
			end = len(rest)
		}
		if s.field, rest = rest[:end], rest[end:]; s.field == "" {
			return s, "", errQuery
		}
		s.all = s.field == "*"
		return s, rest, nil
	}
	inside, after, ok := strings.Cut(rest[1:], "]")
	if quoted := quotedField.FindStringSubmatch(rest[1:]); quoted != nil {
		inside, after = quoted[1], rest[1+len(quoted[0]):]
	}
	if !ok {
		return s, "", errQuery
	}
	if n := len(inside); n >= 2 && (inside[0] == '\'' || inside[0] == '"') && inside[n-1] == inside[0] {
		if json.Unmarshal([]byte(inside), &s.field) != nil {
			s.field = inside[1 : n-1]
		}
		return s, after, nil
	}
	if s.all = inside == "*"; s.all {
		return s, after, nil
	}
	n, err := strconv.Atoi(inside)
	if err != nil || n < 0 {
		return s, "", errQuery
	}
	s.index = n
	return s, after, nil
}

// jsonValue parses a value that is JSON, or that its schema has turned into JSON.
func jsonValue(r *record) (value any, protobuf, ok bool) {
	if r.decodedValue.json == nil && !looksLikeJSON(r.Value) {
		return nil, false, false
	}
	d := json.NewDecoder(bytes.NewReader(r.value()))
	d.UseNumber()
	_, protobuf = r.decodedValue.by.(registry.MessageSet)
	err := d.Decode(&value)
	return value, protobuf, err == nil
}

// anyAt follows a path, which may have many ends, until one end is accepted.
func anyAt(v any, path []step, protobuf bool, accepts func(any) bool) bool {
	if len(path) == 0 {
		return accepts(v)
	}
	s, rest := path[0], path[1:]
	switch v := v.(type) {
	case map[string]any:
		if s.all {
			for _, one := range v {
				if anyAt(one, rest, protobuf, accepts) {
					return true
				}
			}
			return false
		}
		one, ok := v[s.field]
		if !ok && protobuf {
			one, ok = v[registry.DefaultJSONName(s.field)]
		}
		return ok && s.index == noIndex && anyAt(one, rest, protobuf, accepts)
	case []any:
		if s.all {
			for _, one := range v {
				if anyAt(one, rest, protobuf, accepts) {
					return true
				}
			}
			return false
		}
		return s.index != noIndex && s.index < len(v) && anyAt(v[s.index], rest, protobuf, accepts)
	}
	return false
}

// holds compares numbers as numbers, dates and times of day as times, and all else as text.
func (q *query) holds(v any) bool {
	if q.op == "" {
		return true
	}
	found, isText := v.(string)
	if !isText {
		b, _ := json.Marshal(v) // it came out of JSON
		found = string(b)
	}
	if q.timeOfDay != nil && q.op != "contains" {
		if at, ok := text.ParseTimeOfDay(found); ok {
			return compared(q.op, at.Compare(*q.timeOfDay))
		}
	}
	switch {
	case q.op == "contains":
		return containing(q.want)([]byte(found))
	case q.number != nil:
		// Protobuf's JSON has large numbers in quotes.
		if n, ok := decimal.Parse(found); ok {
			return compared(q.op, n.Compare(*q.number))
		}
	case q.date != nil:
		if at, ok := text.ParseDate(found, time.UTC); ok {
			return compared(q.op, at.Compare(*q.date))
		}
	case isText || !q.quoted:
		return compared(q.op, strings.Compare(found, q.want))
	}
	return q.op == "!=" // Values of different kinds have no order.
}

func compared(op string, order int) bool {
	switch op {
	case "==":
		return order == 0
	case "!=":
		return order != 0
	case "<":
		return order < 0
	case "<=":
		return order <= 0
	case ">":
		return order > 0
	}
	return order >= 0
}
