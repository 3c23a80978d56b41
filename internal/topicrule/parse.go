package topicrule

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

const (
	maxTextBytes = 8192
	// maxNameBytes leaves room for the longest topic name behind a prefix.
	maxNameBytes = 300
)

var (
	validName    = regexp.MustCompile(`^[A-Za-z0-9._-]+$`)
	validPattern = regexp.MustCompile(`^[A-Za-z0-9._*-]+$`)
)

// CheckValue returns an error if a key is no topic setting, or if the value is invalid for that setting.
type CheckValue func(key, value string) error

type parser struct {
	rule    Rule
	check   CheckValue
	keys    []string
	effects []string
}

// Parse parses the rule that a setting defines. If check is nil, any key counts as a topic setting. An error names the position of the
// wrong term, in characters from 1.
func Parse(key, text string, check CheckValue) (*Rule, error) {
	if name := strings.TrimPrefix(key, Prefix); len(name) > maxNameBytes || !validName.MatchString(name) {
		return nil, fmt.Errorf("Invalid rule %.80q: its name must have 1 to %d letters, digits, dots, dashes and underscores", key, maxNameBytes)
	}
	if len(text) > maxTextBytes {
		return nil, fmt.Errorf("Invalid rule %s: it is longer than %d bytes, so use * in its patterns, or several rules", key, maxTextBytes)
	}
	invalidAt := func(offset int, cause error) error {
		return fmt.Errorf("Invalid rule %s at character %d: %w", key, utf8.RuneCountInString(text[:offset])+1, cause)
	}
	p := parser{rule: Rule{Key: key}, check: check}
	offset := 0
	for term := range strings.FieldsSeq(text) {
		offset += strings.Index(text[offset:], term)
		if err := p.term(term); err != nil {
			return nil, invalidAt(offset, fmt.Errorf("%.80q: %w", term, err))
		}
		offset += len(term)
	}
	switch {
	case p.rule.topics == nil:
		return nil, invalidAt(0, errors.New("the term topics is missing, such as topics:* for all topics"))
	case p.effects == nil:
		return nil, invalidAt(offset, errors.New("deny or a limit is missing, such as deny:delete or partitions:..12"))
	}
	p.rule.Effect = strings.Join(p.effects, " ")
	return &p.rule, nil
}

func (p *parser) term(term string) error {
	key, value, _ := strings.Cut(term, ":")
	choices := strings.Split(value, "|")
	switch {
	case strings.Contains(term, ","):
		return errors.New("separate terms with a space, and values with |")
	case key == "" || slices.Contains(choices, ""):
		return errors.New("a term is KEY:VALUE or KEY:VALUE|VALUE, without spaces")
	case slices.Contains(p.keys, key):
		return errors.New("the key is repeated, so join its values with |")
	}
	p.keys = append(p.keys, key)
	switch key {
	case "topics":
		p.rule.topics = choices
		return checkPatterns(choices)
	case "except":
		p.rule.except = choices
		return checkPatterns(choices)
	}
	p.effects = append(p.effects, term)
	if key == "deny" {
		return p.deny(choices)
	}
	return p.limit(key, choices)
}

func checkPatterns(patterns []string) error {
	for _, pattern := range patterns {
		if !validPattern.MatchString(pattern) {
			return fmt.Errorf("%.80q is not a topic name with * for any text", pattern)
		}
		if pattern == ".*" { // the rule would silently apply to nothing
			return errors.New("a pattern is not a regular expression, so write * for all topics")
		}
	}
	return nil
}

func (p *parser) deny(names []string) error {
	for _, name := range names {
		if !slices.Contains([]Action{Create, Delete, Purge, Shorten}, Action(name)) {
			return errors.New("deny takes create, delete, purge and shorten")
		}
		p.rule.deny = append(p.rule.deny, Action(name))
	}
	return nil
}

func (p *parser) limit(key string, choices []string) error {
	l := limit{key: key}
	for _, choice := range choices {
		low, high, isRange := strings.Cut(choice, "..")
		for _, value := range []string{low, high} {
			if err := p.checkValue(key, value); err != nil {
				return err
			}
		}
		switch n := number(key, choice); {
		case isRange:
			r, err := parseRange(key, low, high)
			if err != nil {
				return err
			}
			l.ranges = append(l.ranges, r)
			choice = rangeInWords(low, high)
		case math.IsNaN(n):
			l.words = append(l.words, strings.ToLower(choice))
		default:
			l.ranges = append(l.ranges, numberRange{n, n})
		}
		l.allowed = append(l.allowed, choice)
	}
	p.rule.limits = append(p.rule.limits, l)
	return nil
}

func (p *parser) checkValue(key, value string) error {
	switch {
	case value == "": // the open end of a range
		return nil
	case key == Partitions || key == ReplicationFactor:
		if n, err := strconv.ParseInt(value, 10, 32); err != nil || n < 1 {
			return errors.New("the value must be a positive whole number, or a range such as 3..12")
		}
		return nil
	case isRetention(key) && strings.HasPrefix(value, "-") && value != "-1":
		return errors.New("the only negative retention in a rule is -1, which is infinite")
	case p.check == nil:
		return nil
	case value == Empty:
		return p.check(key, "")
	}
	return p.check(key, value)
}

func parseRange(key, low, high string) (numberRange, error) {
	r := numberRange{math.Inf(-1), math.Inf(1)}
	if low != "" {
		r.low = number(key, low)
	}
	if high != "" {
		r.high = number(key, high)
	}
	switch {
	case low+high == "" || math.IsNaN(r.low) || math.IsNaN(r.high):
		return r, errors.New("a range needs one or two numbers, such as ..12 or 3..12")
	case r.low > r.high && math.IsInf(r.low, 1):
		return r, errors.New("-1 is infinite and cannot begin this range, so allow it separately, as in -1|..1000")
	case r.low > r.high:
		return r, errors.New("the minimum is above the maximum")
	}
	return r, nil
}

func rangeInWords(low, high string) string {
	switch {
	case low == "":
		return "at most " + high
	case high == "":
		return "at least " + low
	}
	return low + " to " + high
}
