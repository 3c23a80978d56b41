package jsoncheck

import (
	"encoding/json"
	"hash/maphash"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// Values are compared by hashes of 64 bits, which ignore the order of properties and the spelling of numbers and strings. The seed is
// random, so a collision cannot be planned.
var seed = maphash.MakeSeed()

// choice is the keyword enum or const.
type choice struct {
	hashes  map[uint64]bool
	problem string
}

func (c *compiler) choices(s *js.Schema) (all []choice) {
	if s.Const != nil {
		all = append(all, c.choice([]any{*s.Const}, "violates const"))
	}
	if s.Enum != nil {
		all = append(all, c.choice(s.Enum.Values, "violates enum"))
	}
	return all
}

func (c *compiler) choice(values []any, problem string) choice {
	hashes := make(map[uint64]bool, len(values))
	for _, value := range values {
		encoded, err := json.Marshal(value)
		if err != nil {
			panic(err) // The value was parsed from JSON.
		}
		budget := schemacheck.NewBudget(len(encoded), nil)
		w := walk{text: encoded, budget: &budget}
		sum, _ := w.hash(0, 0) // The limits of a schema are lower than those of hash.
		hashes[sum] = true
	}
	c.size += nodeBytes + entryBytes/2*len(values)
	return choice{hashes, problem}
}

func (w *walk) checkChoice(c *choice, at int) outcome {
	sum, end := w.hash(at, w.depth)
	switch {
	case end == unknownEnd:
		return doubtful
	case !c.hashes[sum]:
		return w.fail(c.problem)
	}
	return valid
}

func mix(a, b uint64) uint64 { return maphash.Comparable(seed, [2]uint64{a, b}) }

// hash returns unknownEnd, and notes the doubt, for a value that is beyond a limit.
func (w *walk) hash(at, depth int) (sum uint64, end int) {
	if !w.budget.Spend(schemacheck.StepCost) || depth > deepest {
		w.unsure(schemacheck.ErrDepth)
		return 0, unknownEnd
	}
	kind := kindAt[w.text[at]]
	switch kind {
	case text:
		var content []byte
		content, end = w.readString(at)
		sum = maphash.Bytes(seed, content)
	case number:
		sum, end = w.hashNumber(at)
	case array, object:
		sum, end = w.hashContainer(at, depth+1)
	default:
		sum, end = uint64(w.text[at]), literalEnd(w.text, at)
	}
	return mix(uint64(kind), sum), end
}

// hashContainer adds up the hashes of all values, each mixed with its name or its position.
func (w *walk) hashContainer(at, depth int) (sum uint64, end int) {
	isObject := kindAt[w.text[at]] == object
	at = w.next(at + 1)
	for position := uint64(0); kindAt[w.text[at]] != 0; position++ {
		key := position
		if isObject {
			name, nameEnd := w.readString(at)
			key = maphash.Bytes(seed, name)
			at = w.next(nameEnd)
		}
		value, valueEnd := w.hash(at, depth)
		if valueEnd == unknownEnd {
			return 0, unknownEnd
		}
		sum += mix(key, value)
		at = w.next(valueEnd)
	}
	return sum, at + 1
}

func (w *walk) hashNumber(at int) (sum uint64, end int) {
	end = w.endOf(at, unknownEnd)
	d, ok := w.parseDecimal(w.text[at:end])
	if !ok {
		return 0, unknownEnd
	}
	digits := make([]byte, 0, 32)
	if d.negative {
		digits = append(digits, '-')
	}
	for _, digit := range d.digits {
		if digit != '.' {
			digits = append(digits, digit)
		}
	}
	return mix(maphash.Bytes(seed, digits), uint64(d.exponent)), end
}
