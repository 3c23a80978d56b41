package protobuf

import (
	"cmp"
	"errors"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

const (
	errMergedParts schemacheck.Doubt = "a message with required fields is written in several parts"

	malformed       = "is cut off, or is not Protobuf"
	wrongWireType   = "has another wire type than in the schema"
	missingRequired = "is required"
)

func invalid(problem string) error { return &schemacheck.Invalid{Problem: problem} }

// Validate implements schemacheck.Validator.
func (v *validator) Validate(payload []byte, budget *schemacheck.Budget) error {
	for _, file := range v.files {
		if m, size := file.find(payload); m != nil {
			return v.ValidateIndexed(payload[:size], payload[size:], budget)
		}
	}
	return errNoIndexes()
}

func errNoIndexes() error {
	return invalid("does not begin with the indexes of a message in the schema")
}

// ValidateIndexed implements schemacheck.IndexedValidator. The message may fit by any way to count the indexes.
func (v *validator) ValidateIndexed(indexes, message []byte, budget *schemacheck.Budget) error {
	var tried *messageShape
	var firstViolation error
	for _, file := range v.files {
		m, _ := file.find(indexes)
		if m == nil || m == tried {
			continue
		}
		if !budget.Spend(len(message)) {
			return schemacheck.ErrBudget
		}
		err := m.validate(message, budget, 0)
		if _, violates := errors.AsType[*schemacheck.Invalid](err); !violates {
			return err
		}
		tried = m
		firstViolation = cmp.Or(firstViolation, err)
	}
	if tried == nil {
		return errNoIndexes()
	}
	return firstViolation
}

// find returns the message that the indexes at the start of b name, or nil, and the size of the indexes.
func (t *indexTree) find(b []byte) (_ *messageShape, size int) {
	next := func() int64 {
		zigzag, n := protowire.ConsumeVarint(b[size:])
		if n < 0 {
			return -1
		}
		size += n
		return protowire.DecodeZigZag(zigzag)
	}
	count := next()
	if count == 0 && len(t.nested) > 0 { // short for the first message
		return t.nested[0].message, size
	}
	for range count {
		index := next()
		if index < 0 || index >= int64(len(t.nested)) {
			return nil, 0
		}
		t = t.nested[index]
	}
	return t.message, size
}

// validate accepts unknown fields, because a service that passes a message on keeps them.
func (m *messageShape) validate(message []byte, budget *schemacheck.Budget, depth int) error {
	if depth > maxDepth {
		return schemacheck.ErrDepth
	}
	present := make([]bool, len(m.required))
	for rest := message; len(rest) > 0; {
		if !budget.Spend(schemacheck.StepCost) {
			return schemacheck.ErrBudget
		}
		number, wire, size := protowire.ConsumeTag(rest)
		if size < 0 || number > protowire.MaxValidNumber {
			return invalid(malformed)
		}
		rest = rest[size:]
		content, size := consumeValue(number, wire, rest, budget)
		f := m.field(number)
		switch {
		case size < 0 && f == nil:
			return invalid(malformed)
		case size < 0:
			return schemacheck.Inside(f.name, invalid(malformed))
		}
		rest = rest[size:]
		if f == nil {
			continue
		}
		if err := f.validate(wire, content, budget, depth); err != nil {
			if lacksRequired(err) && !f.repeated && occursTwice(number, message, budget) {
				return errMergedParts // Parsers merge the parts, and another part may have the field.
			}
			return schemacheck.Inside(f.name, err)
		}
		if f.requiredAt >= 0 {
			present[f.requiredAt] = true
		}
	}
	if missing := slices.Index(present, false); missing >= 0 {
		budget.Spend(len(present))
		return schemacheck.Inside(m.required[missing].name, invalid(missingRequired))
	}
	return nil
}

// consumeValue returns a negative size for a malformed value, and no content for a number.
func consumeValue(number protowire.Number, wire protowire.Type, b []byte, budget *schemacheck.Budget) (content []byte, size int) {
	switch wire {
	case protowire.BytesType:
		return protowire.ConsumeBytes(b)
	case protowire.StartGroupType:
		content, size = protowire.ConsumeGroup(number, b)
		budget.Spend(scanCost * len(content)) // Nested groups are scanned again at each level.
		return content, size
	}
	return nil, protowire.ConsumeFieldValue(number, wire, b)
}

// scanCost is the work for each byte of fields that are only skipped.
const scanCost = 4

func (f *fieldShape) validate(wire protowire.Type, content []byte, budget *schemacheck.Budget, depth int) error {
	switch {
	case wire != f.wire && wire == protowire.BytesType && f.repeated && f.message == nil:
		return f.validatePacked(content, budget)
	case wire != f.wire:
		return invalid(wrongWireType)
	case f.checkUTF8 && !utf8.Valid(content):
		return invalid("is not UTF-8")
	case f.message != nil:
		return f.message.validate(content, budget, depth+1)
	}
	return nil
}

func (f *fieldShape) validatePacked(content []byte, budget *schemacheck.Budget) error {
	for len(content) > 0 {
		if !budget.Spend(scanCost) {
			return schemacheck.ErrBudget
		}
		size := protowire.ConsumeFieldValue(1, f.wire, content)
		if size < 0 {
			return invalid(malformed)
		}
		content = content[size:]
	}
	return nil
}

func lacksRequired(err error) bool {
	violation, ok := errors.AsType[*schemacheck.Invalid](err)
	return ok && violation.Problem == missingRequired
}

func occursTwice(wanted protowire.Number, message []byte, budget *schemacheck.Budget) bool {
	for count := 0; count < 2; {
		budget.Spend(schemacheck.StepCost)
		number, _, size := protowire.ConsumeField(message)
		if size < 0 {
			return false
		}
		if number == wanted {
			count++
		}
		message = message[size:]
	}
	return true
}
