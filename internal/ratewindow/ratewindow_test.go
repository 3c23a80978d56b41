package ratewindow

import (
	"testing"
	"time"
)

func TestSamplesExpireAsAWhole(t *testing.T) {
	const ms = time.Millisecond
	began, w := time.Unix(1000, 0), New(3, time.Second)
	for _, step := range []struct {
		at          time.Duration
		record, sum float64
		oldest      time.Duration
	}{
		{0, 1, 1, 0},
		{999 * ms, 2, 3, 999 * ms},
		{1000 * ms, 4, 7, 1000 * ms},
		{2999 * ms, 8, 15, 2999 * ms},
		{3000 * ms, -8, 4, 2000 * ms},
		{time.Minute, 16, 16, 0},
	} {
		w.Record(began.Add(step.at), step.record)
		if sum, oldest := w.Sum(began.Add(step.at)); sum != step.sum || oldest != step.oldest {
			t.Errorf("at %v: got %v in %v, want %v in %v", step.at, sum, oldest, step.sum, step.oldest)
		}
	}
}
