package kafka

import (
	"io"
	"math"
	"testing"

	"github.com/gregor-broker/gregor/cli"
)

// quiet is a session that writes to one place and reads nothing.
func quiet(out io.Writer) *cli.Session {
	return &cli.Session{Out: out, Err: out, Properties: func(string) (map[string]string, error) { return map[string]string{}, nil }}
}

func TestNumbersAsJavaPrintsThem(t *testing.T) {
	for want, f := range map[string]float64{
		"0.0": 0, "1.0": 1, "-2.5": -2.5, "1048576.0": 1048576, "1.0E7": 1e7, "1.048576E7": 10485760, "0.001": 0.001, "1.0E-4": 0.0001,
		"NaN": math.NaN(), "Infinity": math.Inf(1), "-Infinity": math.Inf(-1),
	} {
		if got := javaFloat(f, 64); got != want {
			t.Errorf("%v is %s, want %s", f, got, want)
		}
	}
}

func TestDeserializers(t *testing.T) {
	for _, tc := range []struct{ class, data, want string }{
		{"LongDeserializer", "\xff\xff\xff\xff\xff\xff\xff\xfe", "-2"},
		{"IntegerDeserializer", "\x00\x00\x01\x00", "256"},
		{"ShortDeserializer", "\xff\xff", "-1"},
		{"DoubleDeserializer", "\x3f\xf0\x00\x00\x00\x00\x00\x00", "1.0"},
		{"BooleanDeserializer", "\x01", "true"},
		{"BytesDeserializer", "a\x00\n\\", `a\x00\x0A\x5C`},
		{"StringDeserializer", "a\xff", "a\ufffd"},
	} {
		if got, err := deserializers[tc.class]([]byte(tc.data)); err != nil || got != tc.want {
			t.Errorf("%s of %q is %q (%v), want %q", tc.class, tc.data, got, err, tc.want)
		}
	}
	if _, err := deserializers["LongDeserializer"]([]byte("abc")); err == nil {
		t.Error("three bytes are a long")
	}
}
