package console

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/decimal"
)

// operand is what a query compares a field with.
type operand struct {
	// text is without its quotes. number, date and timeOfDay are set if the text is one.
	text            string
	quoted          bool
	number          *decimal.Number
	date, timeOfDay *time.Time
	// within is set for the operator contains.
	within func([]byte) bool
}

// curlyQuotes are what editors and phones make of quotes.
const curlyQuotes = "“”„‘’‚«»"

func startsWithAny(typed, chars string) bool {
	first, size := utf8.DecodeRuneInString(typed)
	return size > 0 && strings.ContainsRune(chars, first)
}

func parseOperand(op, typed string) (o operand, _ error) {
	switch n := len(typed); {
	case n == 0:
		return o, errQuery
	case n >= 2 && typed[0] == '\'' && typed[n-1] == '\'':
		o.text, o.quoted = typed[1:n-1], true
	case typed[0] == '"' && json.Unmarshal([]byte(typed), &o.text) == nil:
		o.quoted = true
	case startsWithAny(typed, curlyQuotes):
		return o, fmt.Errorf(`%s has curly quotes; type straight ones, as in "paid"`, typed)
	case startsWithAny(typed, `"'`):
		return o, fmt.Errorf("%s is no text in quotes", typed)
	case op != opContains && startsWithAny(typed, "=!<>"):
		return o, fmt.Errorf("“%s” begins like a second operator; if it is text, put it in quotes", typed)
	default:
		o.text, o.number = typed, parseNumber(typed)
	}
	if op == opContains {
		o.within = showing(o.text)
	} else if at, ok := text.ParseDate(o.text, time.UTC); ok {
		o.date = &at
	} else if at, ok := text.ParseTimeOfDay(o.text); ok {
		o.timeOfDay = &at
	} else if isOrder(op) && !o.quoted && o.number == nil {
		return o, fmt.Errorf("%s needs a number such as 1,000.5, a size such as 10 MB, a time, or a text in quotes, and “%s” is none", op, typed)
	}
	return o, nil
}

func isOrder(op string) bool { return op[0] == '<' || op[0] == '>' }

var groupedNumber = regexp.MustCompile(`^([^.]+)(\.[0-9]+)?$`)

// parseNumber reads the numbers of JSON, and those that the console prints: 1,000, −5 and 10 MB. It returns nil for other text.
func parseNumber(typed string) *decimal.Number {
	plain := strings.Replace(typed, "−", "-", 1)
	if size, ok := text.ParseSize(plain); ok && strings.HasSuffix(strings.ToLower(plain), "b") { // 5m may be minutes
		plain = strconv.FormatInt(size, 10)
	} else if parts := groupedNumber.FindStringSubmatch(plain); parts != nil && strings.Contains(plain, ",") {
		if whole, err := text.ParseNumber(parts[1], 64); err == nil {
			plain = strconv.FormatInt(whole, 10) + parts[2]
		}
	}
	if n, ok := decimal.Parse(plain); ok {
		return &n
	}
	return nil
}

// isCode says that digits begin with a zero, as a postal code may. They equal no other spelling of their number.
func isCode(digits string) bool {
	return len(digits) > 1 && digits[0] == '0' && digits[1] >= '0' && digits[1] <= '9'
}

// holds compares a field with the operand: numbers as numbers, dates and times of day as times, and all else as text. mixed says that one
// of the two is a number and the other is text, or that only the field has a date.
func (q *query) holds(field jsontext.Value) (holds, mixed bool) {
	if q.op == "" {
		return true, false
	}
	found, kind := fieldText(field), field.Kind()
	if q.op == opContains {
		return q.want.within(found), false
	}
	if q.want.lacksDateOf(found) {
		return q.op == "!=", true
	}
	if order, ok := q.want.order(q.op, string(found), kind); ok {
		return compared(q.op, order), false
	}
	isLiteral := !q.want.quoted && (q.want.text == "null" || q.want.text == "true" || q.want.text == "false")
	return q.op == "!=", kind == '0' && q.want.number == nil && !isLiteral || kind == '"' && q.want.number != nil && isOrder(q.op)
}

// lacksDateOf says that the operand is a time of day, and the field a time with a date.
func (o *operand) lacksDateOf(found []byte) bool {
	if o.timeOfDay == nil {
		return false
	}
	_, hasDate := text.ParseDate(string(found), time.UTC)
	return hasDate
}

// order says whether a field is less or greater than the operand. Values of different kinds have no order.
func (o *operand) order(op, found string, kind jsontext.Kind) (order int, ok bool) {
	if o.timeOfDay != nil {
		if at, ok := text.ParseTimeOfDay(found); ok {
			return at.Compare(*o.timeOfDay), true
		}
	}
	switch {
	case o.date != nil:
		at, ok := text.ParseDate(found, time.UTC)
		return at.Compare(*o.date), ok
	case o.number != nil:
		// Protobuf's JSON has large numbers in quotes.
		if n, ok := decimal.Parse(found); ok && (isOrder(op) || !isCode(found) && !isCode(o.text)) {
			return n.Compare(*o.number), true
		}
		return 0, found == o.text && !isOrder(op)
	case kind == '"':
		return strings.Compare(found, o.text), true
	case kind == '{' || kind == '[':
		return bytes.Compare(oneLine([]byte(found)), oneLine([]byte(o.text))), !o.quoted && !isOrder(op)
	}
	return strings.Compare(found, o.text), !o.quoted && kind != '0' && !isOrder(op)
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
