package notation

import (
	"strconv"
	"strings"
	"testing"
)

func FuzzPlainValue(f *testing.F) {
	for _, text := range []string{"7 days", "1d12h", "1.5 GB", "9,894"} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		for _, key := range []string{"retention.ms", "retention.bytes"} {
			plain := PlainValue(key, text)
			if _, err := strconv.ParseInt(plain, 10, 64); err != nil && plain != strings.TrimSpace(text) {
				t.Errorf("%s=%q became %q, which is no number", key, text, plain)
			}
		}
	})
}
