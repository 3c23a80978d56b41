package records

import "testing"

func TestLag(t *testing.T) {
	var total Lag
	for name, c := range map[string]struct {
		committed, start, end int64
		want                  Lag
	}{
		"behind":                {3, 0, 5, Lag{2, false}},
		"overtaken":             {3, 100, 105, Lag{5, false}},
		"beyond the end":        {9, 0, 5, Lag{}},
		"no offset":             {NoOffset, 10, 50, Lag{40, true}},
		"no offset, no records": {NoOffset, 50, 50, Lag{}},
	} {
		got := LagOf(c.committed, c.start, c.end)
		if got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
		total.Add(got)
	}
	if total != (Lag{47, true}) {
		t.Errorf("the total is %+v", total)
	}
}
