package jsoncheck

import (
	"bytes"
	"cmp"
	"math"
	"math/big"
	"strconv"

	js "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// Java's validators compute with exact decimals, and those of Python and JavaScript with floats. A number is invalid if it fails both ways.

const (
	// Numbers beyond these limits are not compared. The numbers in a schema have lower limits.
	longestNumber   = 500
	largestExponent = 500
	// floatDigits is how many decimal digits a float always keeps.
	floatDigits = 15
	// exactCost is the work of a computation with big.Rat, and exactDigitCost is added for each digit.
	exactCost      = 500
	exactDigitCost = 20
)

type numberRules struct {
	bounds     []bound
	multipleOf *constant
}

// constant is a number in a schema.
type constant struct {
	exact   *big.Rat
	rounded float64
	// short says that the number has at most floatDigits digits. Two such numbers are equal if their floats are.
	short bool
}

type bound struct {
	*constant
	// side is 1 if numbers must be above the bound, and -1 if they must be below.
	side      int
	exclusive bool
	problem   string
}

// allows takes the result of comparing a number with the bound.
func (b *bound) allows(order int) bool { return order == b.side || order == 0 && !b.exclusive }

func (c *compiler) numberRules(s *js.Schema) *numberRules {
	r := &numberRules{multipleOf: c.constant(s.MultipleOf)}
	for _, b := range []bound{
		{c.constant(s.Minimum), 1, false, "violates minimum"},
		{c.constant(s.Maximum), -1, false, "violates maximum"},
		{c.constant(s.ExclusiveMinimum), 1, true, "violates exclusiveMinimum"},
		{c.constant(s.ExclusiveMaximum), -1, true, "violates exclusiveMaximum"},
	} {
		if b.constant != nil {
			r.bounds = append(r.bounds, b)
		}
	}
	if r.bounds == nil && r.multipleOf == nil {
		return nil
	}
	return r
}

func (c *compiler) constant(exact *big.Rat) *constant {
	if exact == nil {
		return nil
	}
	c.size += nodeBytes
	rounded, _ := exact.Float64()
	shortened, isFinite := new(big.Rat).SetString(strconv.FormatFloat(rounded, 'g', floatDigits, 64))
	return &constant{exact: exact, rounded: rounded, short: isFinite && shortened.Cmp(exact) == 0}
}

// decimal is a number as significant digits times a power of ten. Zero is the zero value.
type decimal struct {
	negative bool
	// digits may include a point, which means nothing.
	digits   []byte
	exponent int
}

// parseDecimal notes a doubt if it fails.
func (w *walk) parseDecimal(literal []byte) (d decimal, ok bool) {
	w.budget.Spend(2*schemacheck.StepCost + len(literal))
	if len(literal) > longestNumber {
		w.unsure(errNumber)
		return d, false
	}
	mantissa, exponent := splitExponent(literal)
	if exponent != nil {
		d.exponent, _ = strconv.Atoi(string(exponent)) // An overflow gives the largest or smallest int.
	}
	if d.exponent > largestExponent || d.exponent < -largestExponent {
		w.unsure(errNumber)
		return d, false
	}
	if point := bytes.IndexByte(mantissa, '.'); point >= 0 {
		d.exponent -= len(mantissa) - point - 1
	}
	significant := bytes.TrimRight(mantissa, "0.")
	d.exponent += bytes.Count(mantissa[len(significant):], []byte("0"))
	d.digits = bytes.TrimLeft(significant, "-0.")
	d.negative = literal[0] == '-'
	if len(d.digits) == 0 {
		return decimal{}, true
	}
	return d, true
}

// spelling says which parts a number is written with.
func spelling(literal []byte) (hasPoint, hasExponent bool) {
	for _, c := range literal {
		hasPoint = hasPoint || c == '.'
		hasExponent = hasExponent || c > '9'
	}
	return hasPoint, hasExponent
}

func (w *walk) checkNumber(n *node, at int) (end int, result outcome) {
	end = w.endOf(at, unknownEnd)
	literal := w.text[at:end]
	hasPoint, hasExponent := spelling(literal)
	if n.types&fraction == 0 && (hasPoint || hasExponent) {
		d, ok := w.parseDecimal(literal)
		if !ok {
			return end, doubtful
		}
		if d.exponent < 0 {
			return end, w.fail(n.typeProblem)
		}
	}
	if n.number == nil {
		return end, valid
	}
	return end, w.checkNumberRules(n.number, literal, len(literal) <= floatDigits && !hasExponent)
}

func (w *walk) checkNumberRules(r *numberRules, literal []byte, short bool) (result outcome) {
	digits := len(literal) // as if written without an exponent
	if !short {
		d, ok := w.parseDecimal(literal)
		if !ok {
			return doubtful
		}
		digits += max(d.exponent, -d.exponent)
		w.budget.Spend(exactDigitCost * digits) // ParseFloat can be as slow as big.Rat.
	}
	w.budget.Spend(2 * schemacheck.StepCost)
	rounded, _ := strconv.ParseFloat(string(literal), 64) // An overflow gives an infinity.
	exactFor := func(other *constant) *big.Rat {
		otherBits := other.exact.Num().BitLen() + other.exact.Denom().BitLen()
		w.budget.Spend(exactCost + exactDigitCost*(digits+otherBits/3))
		exact, _ := new(big.Rat).SetString(string(literal))
		return exact
	}
	for i := 0; i < len(r.bounds) && result != invalid; i++ {
		b := &r.bounds[i]
		order := cmp.Compare(rounded, b.rounded)
		exactOrder := order
		if order == 0 && !(short && b.short) {
			exactOrder = exactFor(b.constant).Cmp(b.exact)
		}
		result = max(result, w.judgeNumber(b.allows(exactOrder), b.allows(order), b.problem))
	}
	if step := r.multipleOf; step != nil && result != invalid {
		exact := exactFor(step)
		_, remainder := math.Modf(rounded / step.rounded)
		result = max(result, w.judgeNumber(exact.Quo(exact, step.exact).IsInt(), remainder == 0, "violates multipleOf"))
	}
	return result
}

func (w *walk) judgeNumber(fitsExactly, fitsRounded bool, problem string) outcome {
	switch {
	case fitsExactly && fitsRounded:
		return valid
	case fitsExactly:
		return assumed
	case fitsRounded:
		return w.unsure(errNumber)
	}
	return w.fail(problem)
}
