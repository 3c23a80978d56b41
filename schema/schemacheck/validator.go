// Package schemacheck has what the parts of schema validation share: the interface of a format's validator, its verdicts, its budget
// of work, and the versions that the registry lists for a broker. The package is pure.
package schemacheck

import "strings"

// Compiler is a parsed schema that can validate payloads.
type Compiler interface {
	// Validator builds a validator, which does not keep the parsed schema in memory.
	Validator() Validator
}

// Validator checks payloads without building their values. It is safe for concurrent use.
type Validator interface {
	// Validate returns nil, an *Invalid or a Doubt. The payload is what follows the schema id in a key or value.
	Validate(payload []byte, budget *Budget) error
	// Size estimates the validator's memory in bytes.
	Size() int
}

// IndexedValidator is a Validator whose payloads begin with the indexes of a message, as in Protobuf.
type IndexedValidator interface {
	// ValidateIndexed is Validate for a record that has the indexes in a header.
	ValidateIndexed(indexes, message []byte, budget *Budget) error
}

// Doubt says why a validator cannot decide. The broker accepts such a record, and counts it.
type Doubt string

func (d Doubt) Error() string { return string(d) }

// The doubts that all formats have.
const (
	ErrBudget Doubt = "the batch needs more work than its budget allows"
	ErrDepth  Doubt = "the record or its schema is nested too deeply"
)

// Invalid says where and how a payload violates its schema. It reaches logs, so it has no text from the record: even the key of a map
// can be personal data.
type Invalid struct {
	// Path is empty for the payload as a whole.
	Path string
	// Problem continues a sentence whose subject is the path, as in "is cut off".
	Problem string
}

func (e *Invalid) Error() string {
	if e.Path == "" {
		return "the payload " + e.Problem
	}
	return e.Path + " " + e.Problem
}

// AnyKey stands in a path for a name that comes from the record, and not from the schema.
const AnyKey = "*"

const (
	longestName = 64
	longestPath = 120
	omitted     = "..."
)

// Prepend puts a name before the path. A long path keeps its end.
func (e *Invalid) Prepend(name string) {
	if len(name) > longestName {
		name = strings.ToValidUTF8(name[:longestName], "") + omitted
	}
	switch {
	case strings.HasPrefix(e.Path, omitted):
	case len(e.Path)+len(name) > longestPath:
		e.Path = omitted + e.Path
	default:
		e.Path = "/" + name + e.Path
	}
}

// Inside prepends a name to the path of an *Invalid, and returns other errors unchanged.
func Inside(name string, err error) error {
	if invalid, ok := err.(*Invalid); ok { //nolint:errorlint // validators do not wrap their verdicts
		invalid.Prepend(name)
	}
	return err
}
