package text

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/magiconair/properties"
)

func TestParseProperties(t *testing.T) {
	const in = "# comment\n! another\n\nlisteners=PLAINTEXT://:9092\n" +
		"  log.dirs : /a,/b\nnum.partitions 3\n" +
		"sasl.jaas.config=Login required \\\n    username=\"u\" \\\n    password=\"p${x}\";\n" +
		"esc\\ aped\\=key=v\\u00e9\\tx\nempty=\nbare\nwin=C:\\\\dir\\\\\r\nlast=1"
	want := []Property{
		{"listeners", "PLAINTEXT://:9092", 4},
		{"log.dirs", "/a,/b", 5},
		{"num.partitions", "3", 6},
		{"sasl.jaas.config", `Login required username="u" password="p${x}";`, 7},
		{"esc aped=key", "vé\tx", 10},
		{"empty", "", 11},
		{"bare", "", 12},
		{"win", `C:\dir\`, 13},
		{"last", "1", 14},
	}
	got, err := ParseProperties([]byte(in))
	if err != nil {
		t.Fatal(err)
	}
	if len(got) != len(want) {
		t.Fatalf("got %d properties, want %d: %+v", len(got), len(want), got)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("property %d: got %+v, want %+v", i, got[i], want[i])
		}
	}
}

func TestCommentInAnotherEncodingChangesNothing(t *testing.T) {
	for _, in := range []string{"k=pässword\n# ge\xe4ndert\n", "\ufeff ! \xe4\r\nk=pässword"} {
		if got, err := ParseProperties([]byte(in)); err != nil || len(got) != 1 || got[0].Value != "pässword" {
			t.Errorf("%q: got %+v, %v", in, got, err)
		}
	}
}

func TestPropertyMustBeUTF8(t *testing.T) {
	for in, want := range map[string][2]string{
		"a=1\nk=hunter\xe9":        {"line 2: k: the value is not UTF-8", `\u00e9`},
		"k=a \\\n  hunter\xe4\xf6": {"line 2: k: the value is not UTF-8", `\u00e4`},
		"#\xe9\n\nk\xfc=hunter":    {"line 3: the key is not UTF-8", `\u00fc`},
	} {
		_, err := ParseProperties([]byte(in))
		if said := fmt.Sprint(err); !strings.HasPrefix(said, want[0]) || !strings.Contains(said, want[1]) || strings.Contains(said, "hunter") {
			t.Errorf("%q: got %v, want %q", in, err, want)
		}
	}
}

func TestParsePropertiesErrors(t *testing.T) {
	for in, want := range map[string]string{
		"a=1\nb=\\u12":  "line 2: b: malformed",
		"\n\n=x":        "line 3: no key",
		"b=\\u12g4":     "line 1: b: malformed",
		"a=1\\\n2\n\\u": "line 3: malformed",
	} {
		_, err := ParseProperties([]byte(in))
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", in, err, want)
		}
	}
}

// FuzzParseProperties holds the parser against an independent one: where both
// accept the input, they must agree on every key's last value.
func FuzzParseProperties(f *testing.F) {
	for _, seed := range []string{
		"a=1\nb: 2\n#c\n!d\ne f", "a=\\\n  b", "a\\=b=c", "k=\\u00e9", "x = y\\\\", "a=b\\", "\\ =\\ ",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, in string) {
		got, err := ParseProperties([]byte(in))
		if err != nil {
			return
		}
		for _, p := range got {
			if p.Line < 1 || p.Line > strings.Count(in, "\n")+strings.Count(in, "\r")+1 {
				t.Fatalf("line %d is not in the input", p.Line)
			}
		}
		// The oracle knows nothing of a carriage return alone, of a key
		// that is empty, or of a form feed; escapes differ by design.
		if strings.ContainsAny(in, "\r\f\\") || !utf8.ValidString(in) {
			return
		}
		loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
		oracle, err := loader.LoadBytes([]byte(in))
		if err != nil {
			return
		}
		last := map[string]string{}
		for _, p := range got {
			last[p.Key] = p.Value
		}
		for k, v := range last {
			if o, _ := oracle.Get(k); o != v {
				t.Fatalf("%q: got %q, the oracle has %q", k, v, o)
			}
		}
	})
}
