package jsoncheck

import (
	"bytes"
	"io"
	"regexp"
	"regexp/syntax"
	"slices"
	"unicode/utf8"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

type pattern struct {
	// re is nil if Go cannot match the pattern, or if the pattern is too large.
	re *regexp.Regexp
	// costPerByte is for the worst text.
	costPerByte                  int
	hasClasses, hasForeignSyntax bool
}

var (
	// classes are ASCII in Go and Java, but Unicode in Python and .NET.
	classes = regexp.MustCompile(`\\[wdsbWDSB]`)
	// foreignSyntax is literal text in Go: Java's intersection of classes, and Python's {,n}.
	foreignSyntax = regexp.MustCompile(`&&|\{,\d`)
)

func (c *compiler) pattern(re js.Regexp) *pattern {
	const instructionCost = 8
	source := re.String()
	if p := c.patterns[source]; p != nil {
		return p
	}
	p := &pattern{hasClasses: classes.MatchString(source), hasForeignSyntax: foreignSyntax.MatchString(source)}
	c.patterns[source] = p
	c.size += nodeBytes + len(source)
	tree, err := syntax.Parse(source, syntax.Perl)
	if err != nil {
		return p
	}
	instructions, memory := programSize(tree)
	if instructions > mostInstructions || c.programBytes+memory > mostProgramBytes {
		return p
	}
	c.programBytes += memory
	c.size += memory
	// Neither step fails for a pattern that can be parsed.
	p.re, _ = regexp.Compile(source)
	program, _ := syntax.Compile(tree.Simplify())
	p.costPerByte = instructionCost*c.width(program) + len(program.Inst)/64 // A match also clears a bit for each instruction and byte.
	return p
}

func (w *walk) match(p *pattern, content []byte) outcome {
	w.budget.Spend(2*schemacheck.StepCost + len(content))
	if p.re == nil {
		return w.unsure(errPattern)
	}
	matches := p.run(content, w.budget)
	isDisputed := p.hasForeignSyntax || p.hasClasses && slices.ContainsFunc(content, hasDisputedClass)
	if line, hasNewline := bytes.CutSuffix(content, []byte("\n")); hasNewline && !matches {
		isDisputed = isDisputed || p.run(line, w.budget) // In Java and Python, $ also matches before a final newline.
	}
	switch {
	case matches && isDisputed:
		return assumed
	case matches:
		return valid
	case isDisputed:
		return w.unsure(errPatternDialect)
	}
	return w.fail("violates pattern")
}

// hasDisputedClass is true beyond ASCII, and for the control characters that are white space in some languages.
func hasDisputedClass(c byte) bool { return c >= utf8.RuneSelf || c == '\v' || c >= 0x1c && c <= 0x1f }

func (p *pattern) run(content []byte, budget *schemacheck.Budget) bool {
	if len(content) < schemacheck.TurnCost/p.costPerByte {
		return budget.Spend(p.costPerByte*(len(content)+1)) && p.re.Match(content)
	}
	return p.re.MatchReader(&meteredReader{rest: content, cost: p.costPerByte, budget: budget})
}

// meteredReader lets a long match yield, and ends the text when the budget is exhausted.
type meteredReader struct {
	rest   []byte
	cost   int
	budget *schemacheck.Budget
}

func (m *meteredReader) ReadRune() (r rune, size int, _ error) {
	if len(m.rest) == 0 || !m.budget.Spend(m.cost) {
		return 0, 0, io.EOF
	}
	r, size = utf8.DecodeRune(m.rest)
	m.rest = m.rest[size:]
	return r, size, nil
}
