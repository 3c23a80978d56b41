package histogram

import (
	"testing"
	"time"
)

var bounds = []time.Duration{10, 30}

func TestMedian(t *testing.T) {
	for want, counts := range map[time.Duration][]int64{0: {0, 0, 0}, 5: {4, 0, 0}, 15: {2, 4, 0}, 30: {1, 0, 5}} {
		if got := (Durations{Bounds: bounds, Counts: counts}).Quantile(0.5); got != want {
			t.Errorf("%v: %d, want %d", counts, got, want)
		}
	}
}

func TestSinceLeavesOutEarlierDurations(t *testing.T) {
	earlier := Durations{Bounds: bounds, Counts: []int64{5, 0, 0}, Sum: 25}
	now := Durations{Bounds: bounds, Counts: []int64{5, 2, 0}, Sum: 65}
	if recent := now.Since(earlier); recent.Count() != 2 || recent.Mean() != 20 || recent.Quantile(0.5) != 20 {
		t.Errorf("%+v", recent)
	}
	if all := now.Since(Durations{}); all.Count() != 7 {
		t.Errorf("since the start: %+v", all)
	}
	if none := now.Since(now); none.Count() != 0 || none.Mean() != 0 {
		t.Errorf("without new durations: %+v", none)
	}
}
