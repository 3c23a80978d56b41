package cli

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
)

func readLines(t *testing.T, in io.Reader, limit int) (lines []string) {
	t.Helper()
	for l := NewLines(in, limit); ; {
		line, err := l.Next()
		var long *LongLineError
		switch {
		case errors.Is(err, io.EOF):
			return lines
		case errors.As(err, &long):
			lines = append(lines, "(long)")
		case err != nil:
			t.Fatal(err)
		default:
			lines = append(lines, string(line))
		}
	}
}

func TestLinesEndAsInJava(t *testing.T) {
	for in, want := range map[string][]string{
		"":                           nil,
		"a":                          {"a"},
		"a\nb\n":                     {"a", "b"},
		"a\r\nb\r\n":                 {"a", "b"},
		"a\rb\r":                     {"a", "b"},
		"\n\r\n\r":                   {"", "", ""},
		"a\n\rb":                     {"a", "", "b"},
		"short\nfar too long\nshort": {"short", "(long)", "short"},
	} {
		if got := readLines(t, strings.NewReader(in), 8); !slices.Equal(got, want) {
			t.Errorf("%q is read as %q, want %q", in, got, want)
		}
	}
}

// FuzzLines compares with what one gets who has all of the input at once.
func FuzzLines(f *testing.F) {
	f.Add("a\r\nb\n\rc")
	f.Add(strings.Repeat("x", 100) + "\r\n")
	f.Fuzz(func(t *testing.T, in string) {
		want := strings.Split(strings.NewReplacer("\r\n", "\n", "\r", "\n").Replace(in), "\n")
		if want[len(want)-1] == "" {
			want = want[:len(want)-1]
		}
		for i := range want {
			if len(want[i]) > 50 {
				want[i] = "(long)"
			}
		}
		for name, r := range map[string]io.Reader{"whole": strings.NewReader(in), "by bytes": iotest.OneByteReader(strings.NewReader(in))} {
			if got := readLines(t, r, 50); !slices.Equal(got, want) {
				t.Fatalf("%s: %q is read as %q, want %q", name, in, got, want)
			}
		}
	})
}
