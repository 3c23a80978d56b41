package report

import (
	"math"

	"github.com/gregor-broker/gregor/bench/stats"
)

// TailAim allows five times the p99 alone, or 3 ms if that is more.
func (r *Report) TailAim(what string, beside, alone *stats.Latencies) {
	r.Aim(what+", ms", beside.Tail(0.99)/1e3, max(math.Round(5*alone.Tail(0.99))/1e3, 3))
}
