package topiclist

import (
	"strings"
	"testing"
)

func TestTopicEntriesWithStrayCommas(t *testing.T) {
	for _, c := range []struct {
		text, want string
		warnings   int
	}{
		{"a::::retention.ms=86,400,000:segment.ms=5,b", "a::::retention.ms=86400000:segment.ms=5 b", 1},
		{"a::::retention.ms=1000,404", "a::::retention.ms=1000 404", 1},
		{"a:3,1", "a:3 1", 1},
		{"a,a:3", "a a:3", 1},
		{"a:3,b1", "a:3 b1", 0},
	} {
		if entries, warnings := Entries(strings.Split(c.text, ",")); strings.Join(entries, " ") != c.want || len(warnings) != c.warnings {
			t.Errorf("%s: %q, %q", c.text, entries, warnings)
		}
	}
}
