package console

import (
	"strconv"
	"strings"
	"testing"
)

func FuzzNotation(f *testing.F) {
	for _, text := range []string{"7 days", "1d12h", "1.5 GB", "9,894", "0, 3-5"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, key := range []string{"retention.ms", "retention.bytes"} {
			plain := plainValue(key, text)
			if _, err := strconv.ParseInt(plain, 10, 64); err != nil && plain != strings.TrimSpace(text) {
				t.Errorf("%s=%q became %q, which is no number", key, text, plain)
			}
		}
		if ids, err := parsePartitions(text, 6); err == nil && (len(ids) == 0 || ids[0] < 0 || ids[len(ids)-1] > 5) {
			t.Errorf("%q chooses %v of six partitions", text, ids)
		}
	})
}
