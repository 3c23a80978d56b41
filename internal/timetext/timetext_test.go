package timetext

import (
	"testing"
	"time"
)

func TestNormalize(t *testing.T) {
	for text, want := range map[string]string{
		"2026-01-31 13:45:00Z":         "2026-01-31T13:45:00Z",
		"2026-01-31T13:45:00.120+0000": "2026-01-31T13:45:00.120+00:00",
		"2026-01-31 13:45:00 -0330":    "2026-01-31T13:45:00-03:30",
		"2026-01-31 13:45:00+02":       "2026-01-31T13:45:00+02:00",
		"2026-01-31 13:45:00":          "2026-01-31T13:45:00",
		"2026-01-31 13:45:00 CET":      "2026-01-31 13:45:00 CET",
	} {
		if got := Normalize(text); got != want {
			t.Errorf("%s became %s", text, got)
		}
	}
}

// FuzzNormalize wants RFC 3339 to stay as it is.
func FuzzNormalize(f *testing.F) {
	f.Add("2026-01-31T13:45:00.5-03:30")
	f.Fuzz(func(t *testing.T, text string) {
		if _, err := time.Parse(time.RFC3339, text); Normalize(text) != text && err == nil {
			t.Errorf("%s became %s", text, Normalize(text))
		}
	})
}
