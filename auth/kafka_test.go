package auth

import (
	"encoding/hex"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// answers are lines of testdata/kafka.tsv of one kind, without it. Quoted fields
// are unquoted; ok is false for what Kafka refuses.
func answers(t testing.TB, kind string, visit func(t testing.TB, fields []string, want string, ok bool)) {
	t.Helper()
	data, err := os.ReadFile("testdata/kafka.tsv")
	if err != nil {
		t.Fatal(err)
	}
	n := 0
	for line := range strings.Lines(string(data)) {
		fields := strings.Split(strings.TrimSuffix(line, "\n"), "\t")
		if fields[0] != kind {
			continue
		}
		n++
		for i, f := range fields {
			if strings.HasPrefix(f, `"`) {
				if fields[i], err = strconv.Unquote(f); err != nil {
					t.Fatalf("%s: %v", f, err)
				}
			}
		}
		last := fields[len(fields)-1]
		visit(t, fields[1:len(fields)-1], last, last != "-")
	}
	if n == 0 {
		t.Fatalf("no answers of kind %s", kind)
	}
}

func TestDistinguishedNames(t *testing.T) {
	answers(t, "name", func(t testing.TB, fields []string, want string, _ bool) {
		der, err := hex.DecodeString(fields[0])
		if err != nil {
			t.Fatal(err)
		}
		if got, err := DistinguishedName(der); err != nil || got != want {
			t.Errorf("%s is %q, %v; Kafka says %q", fields[0], got, err, want)
		}
	})
	// Two names that are no UTF-8 stay two.
	one, _ := hex.DecodeString("300d310b30090603550403140241e9")
	other, _ := hex.DecodeString("300d310b30090603550403140241e8")
	a, errA := DistinguishedName(one)
	b, errB := DistinguishedName(other)
	if errA != nil || errB != nil || a == b {
		t.Errorf("%q and %q, %v, %v", a, b, errA, errB)
	}
}

func TestMappingRules(t *testing.T) {
	answers(t, "rule", func(t testing.TB, fields []string, want string, ok bool) {
		rules, err := ParseMappingRules(fields[0])
		got := ""
		if err == nil {
			got, err = rules.Apply(fields[1])
		}
		if (err == nil) != ok || ok && got != want {
			t.Errorf("%s makes of %s %q, %v; Kafka says %q", fields[0], fields[1], got, err, want)
		}
	})
	for _, text := range []string{`RULE:(?=x)y/a/`, `RULE:(a)\1/a/`, `RULE:a/$/`, `RULE:a/${n}/`, `RULE:(/a/`, `RULE:\QCN=a/a/`} {
		if _, err := ParseMappingRules(text); err == nil || !strings.Contains(err.Error(), text) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestLoginEntries(t *testing.T) {
	answers(t, "jaas", func(t testing.TB, fields []string, want string, ok bool) {
		e, err := ParseLoginEntry(fields[0])
		got := ""
		if err == nil {
			got = e.Module
			for _, name := range slices.Sorted(maps.Keys(e.Options)) {
				got += "|" + name + "=" + e.Options[name]
			}
		}
		if (err == nil) != ok || ok && got != want {
			t.Errorf("%q is %q, %v; Kafka says %q", fields[0], got, err, want)
		}
	})
	e, err := ParseLoginEntry("\ufeffa.B required user_alice=\"x\"\r\n user_=\"y\";\r\n")
	if err != nil || e.Module != "a.B" || e.Users()["alice"] != "x" || len(e.Users()) != 2 {
		t.Errorf("%+v, %v", e, err)
	}
	for _, text := range []string{`a.B required password="geheim`, `a.B required password="geheim" x;`, `a.B required password=geheim/* ;`, `a.B required password="geheim";x`} {
		if _, err := ParseLoginEntry(text); err == nil || strings.Contains(err.Error(), "geheim") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func FuzzDistinguishedName(f *testing.F) {
	answers(f, "name", func(_ testing.TB, fields []string, _ string, _ bool) {
		der, _ := hex.DecodeString(fields[0])
		f.Add(der)
	})
	f.Fuzz(func(_ *testing.T, der []byte) { _, _ = DistinguishedName(der) })
}

func FuzzMappingRules(f *testing.F) {
	answers(f, "rule", func(_ testing.TB, fields []string, _ string, _ bool) { f.Add(fields[0], fields[1]) })
	f.Fuzz(func(_ *testing.T, text, name string) {
		if rules, err := ParseMappingRules(text); err == nil {
			_, _ = rules.Apply(name)
		}
	})
}

func FuzzLoginEntry(f *testing.F) {
	answers(f, "jaas", func(_ testing.TB, fields []string, _ string, _ bool) { f.Add(fields[0]) })
	f.Fuzz(func(t *testing.T, text string) {
		if e, err := ParseLoginEntry(text); err == nil && e.Module == "" && !strings.ContainsAny(text, `"'`) {
			t.Errorf("%q names no module", text)
		}
	})
}
