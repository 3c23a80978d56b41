package jsonschema

import (
	"errors"
	"regexp"
	"regexp/syntax"

	js "github.com/santhosh-tekuri/jsonschema/v6"
)

const (
	// maxProgram bounds an expression, and maxPrograms all of a schema: a short text can stand
	// for a large program.
	maxProgram  = 2000
	maxPrograms = 200_000
)

// patterns reads the regular expressions of a schema.
type patterns struct {
	known map[string]*pattern
	size  int
}

// pattern is a regular expression. Users write the dialects of their languages, which can do more
// than Go's. Such a pattern is kept and compared as text, but not matched: that can take a time
// that grows exponentially.
type pattern struct {
	text string
	re   *regexp.Regexp // nil if it is not matched
}

func (p *pattern) String() string            { return p.text }
func (p *pattern) MatchString(s string) bool { return p.re != nil && p.re.MatchString(s) }

func (p *patterns) parse(text string) (js.Regexp, error) {
	if known := p.known[text]; known != nil {
		return known, nil
	}
	found := &pattern{text: text}
	tree, err := syntax.Parse(text, syntax.Perl)
	var wrong *syntax.Error
	if errors.As(err, &wrong) {
		switch wrong.Code {
		case syntax.ErrMissingParen, syntax.ErrUnexpectedParen, syntax.ErrTrailingBackslash:
			return nil, err // Wrong in every dialect.
		}
	}
	if err == nil {
		if size := program(tree); size <= maxProgram && p.size+size <= maxPrograms {
			p.size += size
			if found.re, err = regexp.Compile(text); err != nil {
				return nil, err
			}
		}
	}
	if p.known == nil {
		p.known = map[string]*pattern{}
	}
	p.known[text] = found
	return found, nil
}

// program estimates how many instructions an expression compiles to.
func program(tree *syntax.Regexp) int {
	size := 1 + len(tree.Rune)
	for _, sub := range tree.Sub {
		size = min(size+program(sub), maxProgram+1)
	}
	if tree.Op == syntax.OpRepeat {
		size *= max(tree.Min, tree.Max, 1)
	}
	return min(size, maxProgram+1)
}
