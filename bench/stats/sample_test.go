package stats

import (
	"fmt"
	"testing"
	"time"
)

func TestSpread(t *testing.T) {
	if got := SpreadOf([]float64{5, 1, 3}); got != (Spread{3, 1, 5}) {
		t.Errorf("%v", got)
	}
	if got := SpreadOf([]float64{4, 1, 3, 8}).Format("%.1f"); got != "3.5 (1.0–8.0)" {
		t.Error(got)
	}
	var l Latencies
	var took []time.Duration
	for i := range 2000 { // the second second is a hundred times slower
		took = append(took, time.Duration(1+i%1000)*time.Microsecond*time.Duration(1+99*(i/1000)))
	}
	l.Add(Paces{Took: took}, 1000)
	if fmt.Sprint(l.P50, l.P99, l.P999) != "[500 50000] [990 99000] [999 99900]" || l.Tail(0.5) != 991 || l.Tail(0.999) != 99800 {
		t.Errorf("%v %v %v, %v %v of all", l.P50, l.P99, l.P999, l.Tail(0.5), l.Tail(0.999))
	}
	s := Sample{CPU: time.Second, Wall: 2 * time.Second, Amount: 2e9}
	if s.CPUPerGB() != 0.5 || s.MegabytesPerSecond() != 1000 {
		t.Errorf("%v CPU-s/GB, %v MB/s", s.CPUPerGB(), s.MegabytesPerSecond())
	}
}
