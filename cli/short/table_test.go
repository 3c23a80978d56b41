package short

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/clients"
)

type narrowScreen struct{ strings.Builder }

func (*narrowScreen) Width() int { return 22 }

func TestTableFitsATerminal(t *testing.T) {
	lines := &table{head: []string{"NAME", "SOFTWARE"}}
	lines.add("billing", "apache-kafka-java 4.4.0")
	var out narrowScreen
	lines.fit(&out, "SOFTWARE")
	if err := lines.write(&out); err != nil || out.String() != "NAME     SOFTWARE\nbilling  apache… 4.4.0\n" {
		t.Errorf("%v\n%s", err, &out)
	}
}

func TestEachVerbHasASection(t *testing.T) {
	for _, verb := range clients.Verbs {
		if lines := sectionTable(verb, []clients.Row{{}}); lines.head[0] == "" || len(lines.head) != len(lines.rows[0]) {
			t.Errorf("%s: %+v", verb, lines)
		}
	}
}
