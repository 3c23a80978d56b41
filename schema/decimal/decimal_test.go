package decimal

import (
	"encoding/hex"
	"encoding/json"
	"math/big"
	"testing"
)

func TestBytes(t *testing.T) {
	for text, want := range map[string]string{"0": "00", "12.50": "04e2", "127": "7f", "1.28": "0080", "-1": "ff", "-0.128": "80", "-129": "ff7f", "0.001": "01"} {
		n, _ := Parse(text)
		back, _ := FromBytes(n.Bytes(), n.Scale)
		if got := hex.EncodeToString(n.Bytes()); got != want || back.String() != text {
			t.Errorf("%s is %s, want %s; read back as %s", text, got, want, back)
		}
	}
}

func TestRescaleRefuses(t *testing.T) {
	for _, text := range []string{"1.234", "1e999999999", "1e-999999999"} {
		n, ok := Parse(text)
		if got, err := n.Rescale(2); !ok || err == nil {
			t.Errorf("%s became %s", text, got)
		}
	}
}

// FuzzCompare holds the numbers against those of math/big.
func FuzzCompare(f *testing.F) {
	seeds := []string{"0", "-0.0", "12.5", "12.50", "1250e-2", "-3", "-20", "1234567890123456789", "1234567890123456788", "1e400", "0.001", "1x1"}
	for _, a := range seeds {
		for _, b := range seeds {
			f.Add(a, b)
		}
	}
	f.Fuzz(func(t *testing.T, a, b string) {
		x, isX := Parse(a)
		y, isY := Parse(b)
		if !isX || !isY || max(x.Scale, -x.Scale, y.Scale, -y.Scale) > 1000 {
			return
		}
		p, _ := new(big.Rat).SetString(a)
		q, _ := new(big.Rat).SetString(y.String())
		if x.Compare(y) != p.Cmp(q) || !json.Valid([]byte(x.String())) {
			t.Errorf("%s and %s compare as %d", x, y, x.Compare(y))
		}
		if scaled, err := x.Rescale(y.Scale); err == nil && scaled.Compare(x) != 0 {
			t.Errorf("%s became %s", x, scaled)
		}
	})
}
