package avro

import (
	"os"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/schema/registry"
)

// recorded reads what Java's Avro answered; the head of each file says to what.
func recorded(t *testing.T, name string) (rows [][]string) {
	t.Helper()
	text, err := os.ReadFile("testdata/" + name)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(text)) {
		if !strings.HasPrefix(line, "#") {
			rows = append(rows, strings.Split(strings.TrimSpace(line), "\t"))
		}
	}
	return rows
}

func TestValidAsInJava(t *testing.T) {
	for _, row := range recorded(t, "java-schemas.tsv") {
		got := "refused"
		s, err := Format{}.Parse(row[1], nil)
		if err == nil {
			if again := parse(t, s.Canonical()).Canonical(); again != s.Canonical() {
				t.Errorf("%s becomes %s", s.Canonical(), again)
			}
			if got, err = "valid", s.(*Schema).Flaw(); err != nil {
				got = "flawed"
			}
		}
		// To read a stored schema that Java cannot does no harm.
		if got != row[0] && (got != "flawed" || row[0] != "refused") {
			t.Errorf("%s is %s (%v), in Java %s", row[1], got, err, row[0])
		}
	}
}

func TestCompatibleAsInJava(t *testing.T) {
	for _, row := range recorded(t, "java-pairs.tsv") {
		if reasons := parse(t, row[1]).Incompatible(parse(t, row[2])); (len(reasons) == 0) != (row[0] == "compatible") {
			t.Errorf("in Java %s, here %q\nreader %s\nwriter %s", row[0], reasons, row[1], row[2])
		}
	}
}

func TestCommentsAreLeftOut(t *testing.T) {
	s := parse(t, "\ufeff/* A \"licence\".\r\n */\r\n{\"type\": \"int\", // why\r\n\"see\": \"http://x/*y*/\\\"//\"} // end")
	if want := `{"type":"int","see":"http://x/*y*/\"//"}`; s.Canonical() != want {
		t.Errorf("got %s, want %s", s.Canonical(), want)
	}
}

// Generators put a shared type into each file that uses it.
func TestReferencesMayRepeatAType(t *testing.T) {
	with := func(name, size string) registry.Reference {
		text := `{"type":"record","name":"` + name + `","fields":[{"name":"id","type":{"type":"fixed","name":"ID","size":` + size + `}}]}`
		return registry.Reference{Name: name, Source: &registry.Source{Text: text}}
	}
	refs := []registry.Reference{with("A", "2"), with("B", "2")}
	checkStable(t, parse(t, `["A","B"]`, refs...), refs...)
	if _, err := (Format{}).Parse(`["A","B"]`, []registry.Reference{with("A", "2"), with("B", "3")}); err == nil {
		t.Error("two different types of one name are taken")
	}
}
