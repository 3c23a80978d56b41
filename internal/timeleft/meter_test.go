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

func TestABacklogEndsByItsNetRate(t *testing.T) {
	var m Meter
	now := time.Now()
	for _, c := range []struct{ left, want int64 }{{50, Unknown}, {100, Unknown}, {80, 4}, {90, 18}, {70, 7}, {200, Unknown}} {
		now = now.Add(time.Second)
		m.NoteLeft(now, c.left)
		if got := m.SecondsFor(c.left); got != c.want {
			t.Errorf("%d left take %d s, want %d", c.left, got, c.want)
		}
	}
}

func TestAnOperationTakesAsLongAsItsSlowestPart(t *testing.T) {
	name := Name{Kind: Backup}
	all := Operations{}.Add(Operation{name, 1e12, 0, 0}).Add(Operation{name, 2e11, 18e11, 1800}).Add(Operation{Name{CatchUp, "2"}, 0, 1, 9000})
	if got := all.Find(name).String(); got != "40% of 3.0 TB, about 30 min left" {
		t.Error(got)
	}
	if got := all.Add(Operation{name, 0, 1e12, Unknown}).Find(name).String(); got != "30% of 4.0 TB" {
		t.Errorf("with a part that does not advance: %s", got)
	}
}
