package kafka

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPercentiles(t *testing.T) {
	l := newLatencies()
	for i := range 1000 {
		l.add(time.Duration(i)*time.Millisecond, 1)
	}
	if got := fmt.Sprint(l.percentile(0.5), l.percentile(0.99), l.percentile(0.999), l.mean(), l.worst); got != "500 990 999 499.5 999" {
		t.Error(got)
	}
}

func TestPace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for rate, want := range map[float64]time.Duration{-1: 0, 0.5: 200 * time.Second, 50: 2 * time.Second} {
			start := time.Now()
			if steps := slices.Collect(paced(t.Context(), 101, rate)); len(steps) != 101 || time.Since(start) != want {
				t.Errorf("%d steps at %v a second took %v, want %v", len(steps), rate, time.Since(start), want)
			}
		}
	})
}

// FuzzJavaDate checks that what follows a pattern does not change how its beginning is printed.
func FuzzJavaDate(f *testing.F) {
	f.Add("MMM 'at")
	f.Fuzz(func(t *testing.T, rest string) {
		got, _ := javaDate(time.Date(2030, 5, 6, 7, 8, 9, 4e6, time.UTC), "yy/M/dd'T'HH:mm:ss.SSS "+rest)
		if !strings.HasPrefix(got, "30/5/06T07:08:09.004 ") {
			t.Error(got)
		}
	})
}
