package avro

import (
	"encoding/binary"
	"math"
	"strconv"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

const (
	errUndefinedType schemacheck.Doubt = "the schema uses a type that it does not define"

	cutOff = "is cut off"
)

// Validate implements schemacheck.Validator. It ignores logical types, because an encrypted field does not fit its logical type.
func (v *validator) Validate(payload []byte, budget *schemacheck.Budget) error {
	if v.root.encoding == asBytes { // Serializers write no length where bytes are all there is.
		return nil
	}
	if !budget.Spend(len(payload)) {
		return schemacheck.ErrBudget
	}
	w := payloadWalk{in: payload, budget: budget}
	if err := w.value(v.root, 0); err != nil {
		return err
	}
	if w.at < len(payload) {
		return invalid("continues after its last field")
	}
	return nil
}

func invalid(problem string) error { return &schemacheck.Invalid{Problem: problem} }

// payloadWalk is the validation of one payload.
type payloadWalk struct {
	in     []byte
	at     int
	budget *schemacheck.Budget
}

func (w *payloadWalk) value(s *shape, depth int) error {
	switch s.encoding {
	case asFixed:
		return w.skip(int64(s.size))
	case asBoolean:
		if w.at < len(w.in) && w.in[w.at] > 1 {
			return invalid("is not a boolean")
		}
		return w.skip(1)
	case asInt:
		_, err := w.number(math.MinInt32, math.MaxInt32, "is not an int")
		return err
	case asLong:
		_, err := w.number(math.MinInt64, math.MaxInt64, "is not a long")
		return err
	case asEnum:
		_, err := w.number(0, int64(s.size)-1, "is not a symbol of its enum")
		return err
	case asBytes, asString:
		return w.bytes(s.encoding)
	case asUnion:
		branch, err := w.number(0, int64(len(s.parts))-1, "is not a branch of its union")
		if err != nil {
			return err
		}
		return w.value(s.parts[branch], depth+1)
	case asRecord:
		return w.record(s, depth+1)
	case asArray, asMap:
		return w.blocks(s, depth+1)
	}
	return errUndefinedType
}

func (w *payloadWalk) number(least, most int64, problem string) (int64, error) {
	n, size := binary.Varint(w.in[w.at:])
	if size == 0 {
		return 0, invalid(cutOff)
	}
	if size < 0 || n < least || n > most {
		return 0, invalid(problem)
	}
	w.at += size
	return n, nil
}

func (w *payloadWalk) skip(n int64) error {
	if n > int64(len(w.in)-w.at) {
		return invalid(cutOff)
	}
	w.at += int(n)
	return nil
}

func (w *payloadWalk) bytes(e encoding) error {
	length, err := w.number(0, math.MaxInt32, "has an invalid length")
	if err != nil {
		return err
	}
	start := w.at
	if err := w.skip(length); err != nil {
		return err
	}
	if e == asString && !utf8.Valid(w.in[start:w.at]) {
		return invalid("is not UTF-8")
	}
	return nil
}

// record checks the depth for all types, because only a record can contain itself.
func (w *payloadWalk) record(s *shape, depth int) error {
	if depth > deepest {
		return schemacheck.ErrDepth
	}
	if !w.budget.Spend(schemacheck.StepCost * len(s.parts)) {
		return schemacheck.ErrBudget
	}
	for i, field := range s.parts {
		if err := w.value(field, depth); err != nil {
			return schemacheck.Inside(s.names[i], err)
		}
	}
	return nil
}

// blocks walks the elements of an array or a map.
func (w *payloadWalk) blocks(s *shape, depth int) error {
	for index := 0; ; {
		count, err := w.number(-math.MaxInt32, math.MaxInt32, "has an invalid number of elements")
		if count < 0 { // The block's size in bytes follows.
			count = -count
			_, err = w.number(0, math.MaxInt32, "has an invalid block size")
		}
		if err != nil || count == 0 {
			return err
		}
		for range count {
			if err := w.element(s, index, depth); err != nil {
				return err
			}
			index++
		}
	}
}

func (w *payloadWalk) element(of *shape, index, depth int) error {
	if !w.budget.Spend(schemacheck.StepCost) {
		return schemacheck.ErrBudget
	}
	if of.encoding == asMap {
		err := w.bytes(asString)
		if err == nil {
			err = w.value(of.parts[0], depth)
		}
		return schemacheck.Inside(schemacheck.AnyKey, err)
	}
	if err := w.value(of.parts[0], depth); err != nil {
		return schemacheck.Inside(strconv.Itoa(index), err)
	}
	return nil
}
