package timeleft

import (
	"testing"
	"time"
)

func TestMeter(t *testing.T) {
	// A phase does so many units in each second.
	type phase struct {
		lasts time.Duration
		rate  int64
	}
	for name, tc := range map[string]struct {
		phases []phase
		want   int64
	}{
		"no reading":             {nil, Unknown},
		"one reading":            {[]phase{{time.Second, 10}}, Unknown},
		"a steady rate":          {[]phase{{time.Hour, 10}}, 100},
		"the rate has changed":   {[]phase{{time.Hour, 10}, {window, 100}}, 10},
		"nothing is done lately": {[]phase{{time.Hour, 10}, {window, 0}}, Unknown},
		"the count goes back":    {[]phase{{time.Minute, 100}, {time.Second, -5000}, {5 * time.Second, 10}}, 100},
	} {
		var m Meter
		now, done := time.Unix(1, 0), int64(0)
		for _, p := range tc.phases {
			for range p.lasts / time.Second {
				now, done = now.Add(time.Second), done+p.rate
				m.Note(now, done)
			}
		}
		if got := m.SecondsFor(1000); got != tc.want {
			t.Errorf("%s: %d seconds, want %d", name, got, tc.want)
		}
	}
}
