// Package decimal reads, compares and writes decimal numbers without rounding them.
//
// The numbers come from records and forms. An exponent is never written out, so "1e999999999" costs
// no more than its text. That is why this is not math/big.Rat.
package decimal

import (
	"cmp"
	"fmt"
	"math/big"
	"strconv"
	"strings"
)

// MaxDigits bounds the numbers that are converted from and to bytes.
const MaxDigits = 2400

// Number is digits times ten to the power of minus Scale.
type Number struct {
	negative bool
	// digits has no leading zeros. It is empty for zero.
	digits string
	// Scale is the number of digits behind the point.
	Scale int
}

// Parse reads a number such as 12, -0.50 or 1e9.
func Parse(text string) (n Number, ok bool) {
	if text, n.negative = strings.CutPrefix(text, "-"); !n.negative {
		text = strings.TrimPrefix(text, "+")
	}
	if at := strings.IndexAny(text, "eE"); at >= 0 {
		exponent, err := strconv.ParseInt(text[at+1:], 10, 31)
		if err != nil {
			return Number{}, false
		}
		text, n.Scale = text[:at], -int(exponent)
	}
	whole, fraction, _ := strings.Cut(text, ".")
	digits := whole + fraction
	if digits == "" || strings.Trim(digits, "0123456789") != "" {
		return Number{}, false
	}
	n.digits, n.Scale = strings.TrimLeft(digits, "0"), n.Scale+len(fraction)
	return n, true
}

// FromBytes reads an unscaled value in two's complement, as Java's BigInteger writes it.
func FromBytes(unscaled []byte, scale int) (n Number, ok bool) {
	const maxBytes = MaxDigits * 5 / 12 // a byte holds 2.4 digits
	if len(unscaled) == 0 || len(unscaled) > maxBytes {
		return Number{}, false
	}
	value := new(big.Int).SetBytes(unscaled)
	if n.negative = unscaled[0] >= 0x80; n.negative {
		value.Sub(new(big.Int).Lsh(big.NewInt(1), uint(8*len(unscaled))), value)
	}
	n.digits, n.Scale = strings.TrimLeft(value.String(), "0"), scale
	return n, true
}

// Precision is the number of digits.
func (n Number) Precision() int { return max(1, len(n.digits)) }

// Rescale returns the same number with another scale. It fails if it would have to round.
func (n Number) Rescale(scale int) (Number, error) {
	switch more := scale - n.Scale; {
	case n.digits == "":
	case len(n.digits)+more > MaxDigits:
		return n, fmt.Errorf("the number has more than %d digits", MaxDigits)
	case more >= 0:
		n.digits += strings.Repeat("0", more)
	case len(n.digits)+more < len(strings.TrimRight(n.digits, "0")):
		return n, fmt.Errorf("the number would have to be rounded to %d digits behind the point", scale)
	default:
		n.digits = n.digits[:len(n.digits)+more]
	}
	n.Scale = scale
	return n, nil
}

// Bytes is the unscaled value in two's complement, in as few bytes as possible. Call it on a result of
// Rescale, which bounds the digits.
func (n Number) Bytes() []byte {
	value, _ := new(big.Int).SetString("0"+n.digits, 10) // only digits
	if n.sign() >= 0 {
		return value.FillBytes(make([]byte, value.BitLen()/8+1))
	}
	value.Sub(value, big.NewInt(1))
	b := value.FillBytes(make([]byte, value.BitLen()/8+1))
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

// String is the number in JSON's form, with all digits of its scale.
func (n Number) String() string {
	const maxZeros = 200
	sign, digits := "", cmp.Or(n.digits, "0")
	if n.sign() < 0 {
		sign = "-"
	}
	switch {
	case n.Scale == 0, n.Scale < 0 && n.digits == "":
		return sign + digits
	case n.Scale < -maxZeros, n.Scale > len(digits)+maxZeros:
		return sign + digits + "e" + strconv.Itoa(-n.Scale)
	case n.Scale < 0:
		return sign + digits + strings.Repeat("0", -n.Scale)
	}
	digits = strings.Repeat("0", max(0, n.Scale+1-len(digits))) + digits
	point := len(digits) - n.Scale
	return sign + digits[:point] + "." + digits[point:]
}

// Compare returns -1, 0 or 1 as n is less than, equal to or greater than other.
func (n Number) Compare(other Number) int {
	if order := cmp.Compare(n.sign(), other.sign()); order != 0 {
		return order
	}
	return n.sign() * cmp.Or(
		cmp.Compare(len(n.digits)-n.Scale, len(other.digits)-other.Scale),
		strings.Compare(strings.TrimRight(n.digits, "0"), strings.TrimRight(other.digits, "0")),
	)
}

func (n Number) sign() int {
	switch {
	case n.digits == "":
		return 0
	case n.negative:
		return -1
	}
	return 1
}
