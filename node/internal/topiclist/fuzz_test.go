package topiclist

import (
	"slices"
	"strings"
	"testing"
)

func FuzzEntries(f *testing.F) {
	f.Add("a:1:1:retention.ms=86,400,000,b,b,3")
	f.Fuzz(func(t *testing.T, text string) {
		parts := strings.Split(text, ",")
		entries, warnings := Entries(parts)
		if strings.Join(entries, "") != strings.Join(parts, "") || !slices.Equal(entries, parts) && len(warnings) == 0 {
			t.Errorf("%q became %q, with the warnings %q", text, entries, warnings)
		}
	})
}
