package cli

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"PT0S": 0, "P1D": 24 * time.Hour, "P1DT2H3M4.5S": 26*time.Hour + 3*time.Minute + 4500*time.Millisecond,
		"pt15m": 15 * time.Minute, "-PT1H": -time.Hour, "PT-6H+3M": -5*time.Hour - 57*time.Minute, "PT-0.5S": -500 * time.Millisecond,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("%s is %v (%v), want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", "P", "PT", "P1", "1D", "P1DT", "PT1H1D", "P99999999999D", "PT1.1H"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q is %v, want an error", text, got)
		}
	}
}

func FuzzParseDuration(f *testing.F) {
	f.Add("P1DT2H3M4.5S")
	f.Fuzz(func(t *testing.T, text string) {
		d, err := ParseDuration(text)
		if limit := 290 * 365 * 24 * time.Hour; err == nil && (d > limit || d < -limit) {
			t.Errorf("%q is %v", text, d)
		}
	})
}
