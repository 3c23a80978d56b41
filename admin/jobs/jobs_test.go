package jobs

import (
	"math"
	"slices"
	"strings"
	"testing"
)

func TestRanges(t *testing.T) {
	for _, c := range []struct {
		action  Action
		offsets string
		want    []Offsets
	}{
		{Cancel, "17, 20-22", []Offsets{{17, 17}, {20, 22}}},
		{Cancel, "30,20-22,5-21,6-7,22,24", []Offsets{{5, 22}, {24, 24}, {30, 30}}},
		{Retry, strings.Repeat("0-20000,", mostRanges-1) + "1", []Offsets{{0, 20000}}},
		{Retry, All, []Offsets{{0, math.MaxInt64}}},
		{Cancel, All, nil},
		{Retry, "", nil},
		{Retry, "-1", nil},
		{Retry, "5-4", nil},
		{Retry, strings.Repeat("1,", mostRanges) + "1", nil},
		{"delete", "1", nil},
	} {
		if got, err := (Change{Action: c.action, Offsets: c.offsets}).Ranges(); !slices.Equal(got, c.want) || (err == nil) != (c.want != nil) {
			t.Errorf("%s %.20q: %v, %v", c.action, c.offsets, got, err)
		}
	}
}

func FuzzRanges(f *testing.F) {
	f.Add("17,20-22")
	f.Fuzz(func(t *testing.T, offsets string) {
		ranges, _ := Change{Action: Cancel, Offsets: offsets}.Ranges()
		for i, r := range ranges {
			if i > 0 && r.First <= ranges[i-1].Last {
				t.Errorf("%+v does not follow %+v", r, ranges[i-1])
			}
			if again, err := (Change{Action: Cancel, Offsets: r.Text()}).Ranges(); err != nil || r.First < 0 || again[0] != r {
				t.Errorf("%+v is read back as %v, %v", r, again, err)
			}
		}
	})
}
