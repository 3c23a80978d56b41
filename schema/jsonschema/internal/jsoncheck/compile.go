package jsoncheck

import (
	"maps"
	"math"
	"slices"
	"strings"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// Options say what the library's compiled schema does not show.
type Options struct {
	// AmbiguousAnchors says that the target of a $dynamicRef or $recursiveRef depends on the way to the reference.
	AmbiguousAnchors bool
	// CustomDialect says that the schema has a meta-schema of its own.
	CustomDialect bool
}

// node is a schema. Each group of rules is nil if the schema has none of its keywords.
type node struct {
	// types is empty for the schema false.
	types       kinds
	typeProblem string
	choices     []choice
	number      *numberRules
	text        *stringRules
	object      *objectRules
	array       *arrayRules
	applicators *applicators
}

var (
	allowAll  = &node{types: anything}
	allowNone = &node{}
)

// Estimates of memory, for a node with its rules and for an element of a list or a map.
const (
	nodeBytes  = 256
	entryBytes = 64
)

// effortBytes gives the compiler the budget of a batch of this size.
const effortBytes = 128 << 10

// Compile builds a validator.
func Compile(root *js.Schema, o Options) *Validator {
	c := &compiler{Options: o, nodes: map[*js.Schema]*node{}, patterns: map[string]*pattern{}}
	c.effort = schemacheck.NewBudget(effortBytes, nil)
	compiled := c.node(root)
	return &Validator{root: compiled, options: o, size: c.size}
}

type compiler struct {
	Options
	nodes    map[*js.Schema]*node
	patterns map[string]*pattern
	size     int
	// programBytes is the part of size that patterns take.
	programBytes int
	// effort bounds the analyses that only make validation cheaper.
	effort schemacheck.Budget
}

func (c *compiler) node(s *js.Schema) *node {
	if s == nil {
		return nil
	}
	c.size += entryBytes
	if s.Bool != nil {
		return c.nodeOrBool(*s.Bool)
	}
	if n := c.nodes[s]; n != nil {
		return n
	}
	n := &node{types: anything}
	c.nodes[s] = n
	c.size += nodeBytes
	if ignoresBesideRef(s) {
		n.applicators = &applicators{allOf: []*node{c.node(s.Ref)}}
		return n
	}
	if s.Types != nil && !s.Types.IsEmpty() {
		n.setTypes(s.Types.ToStrings())
	}
	n.choices = c.choices(s)
	n.number = c.numberRules(s)
	n.text = c.stringRules(s)
	n.object = c.objectRules(s)
	n.array = c.arrayRules(s)
	n.applicators = c.applicators(s)
	return n
}

func ignoresBesideRef(s *js.Schema) bool { return s.Ref != nil && s.DraftVersion < 2019 }

func (n *node) setTypes(names []string) {
	n.types = 0
	for _, name := range names {
		n.types |= kindNamed[name]
	}
	n.typeProblem = "violates type (" + strings.Join(names, " or ") + ")"
}

// nodeOrBool compiles a keyword that the library keeps as a schema, a bool or nil.
func (c *compiler) nodeOrBool(keyword any) *node {
	switch keyword {
	case true:
		return allowAll
	case false:
		return allowNone
	}
	s, _ := keyword.(*js.Schema)
	return c.node(s)
}

func (c *compiler) each(all []*js.Schema) (nodes []*node) {
	for _, s := range all {
		nodes = append(nodes, c.node(s))
	}
	return nodes
}

// namesOf fixes the order of compilation, so that the compiler's limits have the same effect on all brokers.
func namesOf[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// span is the range that two keywords such as minItems and maxItems allow.
type span struct{ least, most int }

var unlimited = span{0, math.MaxInt}

func spanOf(least, most *int) span {
	s := unlimited
	if least != nil {
		s.least = *least
	}
	if most != nil {
		s.most = *most
	}
	return s
}

func (w *walk) checkCount(count int, allowed span, tooFew, tooMany string) outcome {
	switch {
	case count < allowed.least:
		return w.fail(tooFew)
	case count > allowed.most:
		return w.fail(tooMany)
	}
	return valid
}
