package console

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// conditions is a JSON search. A value matches if all queries of one alternative hold, so && binds more tightly than ||.
type conditions [][]*query

const mostConditions = 20

var (
	// joiner is an operator before another path. Any other "and" is text.
	joiner = regexp.MustCompile(`(?i)(&&|\|\||\sand\s|\sor\s)[\s(]*\$[.\[]`)
	// quotedPart is a name or a value in quotes. An apostrophe within a word, as in O'Brien, begins none.
	quotedPart  = regexp.MustCompile(`(?:[\[=<>~]|contains\s)\s*(?:"(?:\\.|[^"\\])*"|'[^']*')`)
	strayJoiner = regexp.MustCompile(`(?i)&&|\|\||\s(and|or)\s|[\s,&|]\$[.\[]`)

	errParentheses = errors.New("conditions are joined with && and ||, without parentheses; && binds more tightly")
)

func parseConditions(text string) (conditions, error) {
	unquoted := quotedPart.ReplaceAllStringFunc(text, func(part string) string { return part[:1] + strings.Repeat("_", len(part)-1) })
	joiners := joiner.FindAllStringSubmatchIndex(unquoted, mostConditions)
	if len(joiners) == mostConditions {
		return nil, fmt.Errorf("a search has at most %d conditions", mostConditions)
	}
	all, start := conditions{nil}, 0
	for _, at := range joiners {
		if err := all.require(text[start:at[2]]); err != nil {
			return nil, err
		}
		if operator := strings.TrimSpace(text[at[2]:at[3]]); operator == "||" || strings.EqualFold(operator, "or") {
			all = append(all, nil)
		}
		start = at[3]
	}
	return all, all.require(text[start:])
}

// require adds a query to the last alternative.
func (c conditions) require(text string) error {
	if strings.HasPrefix(strings.TrimSpace(text), "(") {
		return errParentheses
	}
	q, err := parseQuery(text)
	if err == nil {
		c[len(c)-1] = append(c[len(c)-1], q)
	}
	return err
}

func (c conditions) matches(r *record) bool {
	value, protobuf, ok := jsonValue(r)
	fails := func(q *query) bool { return !anyAt(value, q.path, protobuf, q.holds) }
	return ok && slices.ContainsFunc(c, func(all []*query) bool { return !slices.ContainsFunc(all, fails) })
}

// probableSlip returns a value without quotes that looks as if it had another condition in it, or else an empty string.
func probableSlip(search string) string {
	all, _ := parseConditions(search) // an invalid search gets its own message
	for _, q := range slices.Concat(all...) {
		if !q.quoted && strayJoiner.MatchString(q.want) {
			return q.want
		}
	}
	return ""
}
