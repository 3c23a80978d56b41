package grid

import (
	"fmt"
	"math"

	"github.com/gregor-broker/gregor/bench/svg"
)

// PlotTitle says what Plot shows.
const PlotTitle = "gregor's default against its aims, with the worst point first"

// The width of the plot, the edges of the area between its axes, and the height of a point's row.
const (
	plotWidth           = 900
	plotLeft, plotRight = 410, 880
	plotTop             = 60
	rowHeight           = 20
)

// markers differ in shape as well as in color. A shape is a path from the marker's center.
var markers = []struct{ measure, label, color, shape string }{
	{Rate, "rate, if missed", "#e5534b", "m-5 -3l2 -2l3 3l3 -3l2 2l-3 3l3 3l-2 2l-3 -3l-3 3l-2 -2l3 -3z"},
	{P50, "p50", "#2f81f7", "m-4 0a4 4 0 1 0 8 0a4 4 0 1 0 -8 0"},
	{P99, "p99", "#a371f7", "m0 -5l5 5l-5 5l-5 -5z"},
	{CPU, "CPU time", "#d4690f", "m-4 -4h8v8h-8z"},
	{Writes, "disk writes", "#2da44e", "m0 -5l5 9h-10z"},
}

// scale has the powers of two at the left and at the right edge.
type scale struct{ low, high float64 }

// Factors beyond these powers of two are drawn at the edge.
const lowestPower, highestPower = -4, 8

func scaleFor(results []Result) scale {
	s := scale{-1, 1}
	for _, r := range results {
		for _, c := range r.Checks() {
			s.low, s.high = min(s.low, math.Floor(math.Log2(c.Factor))), max(s.high, math.Ceil(math.Log2(c.Factor)))
		}
	}
	return scale{max(s.low, lowestPower), min(s.high, highestPower)}
}

func (s scale) x(factor float64) float64 {
	return plotLeft + (min(max(math.Log2(factor), s.low), s.high)-s.low)/(s.high-s.low)*(plotRight-plotLeft)
}

// Plot draws a row for each point, with a marker for each of its checks, as an SVG.
func Plot(results []Result) string {
	s, bottom := scaleFor(results), float64(plotTop+rowHeight*len(results))
	c := svg.New(plotWidth, int(bottom)+50, 13, PlotTitle)
	c.Text(10, 20, "start", PlotTitle)
	marker := func(x, y float64, i int) {
		c.Add(`<path class="%s" d="M%.1f %.1f%s" fill="%s"/>`, markers[i].measure, x, y, markers[i].shape, markers[i].color)
	}
	legend := float64(plotLeft)
	for i, m := range markers {
		marker(legend, 42, i)
		c.Text(legend+10, 46, "start", m.label)
		legend += 36 + 6*float64(len(m.label))
	}
	for power := s.low; power <= s.high; power++ {
		x, label := s.x(math.Exp2(power)), fmt.Sprint(math.Exp2(power))
		if power < 0 {
			label = fmt.Sprint("1/", math.Exp2(-power))
		}
		c.GridLine(x, plotTop, x, bottom)
		c.Text(x, bottom+18, "middle", label)
	}
	c.Add(`<path d="M%.1f %dV%.1f" stroke="%s" stroke-width="2"/>`, s.x(1), plotTop, bottom, svg.Ink)
	c.Text((plotLeft+plotRight)/2, bottom+40, "middle", "measured value divided by its aim (log scale); above 1, the aim is missed")
	for row, r := range Rank(results) {
		y := plotTop + rowHeight*(float64(row)+0.5)
		c.Text(plotLeft-12, y+4, "end", r.String())
		c.GridLine(plotLeft, y, plotRight, y)
		if r.ProducerLimited() {
			c.Text(plotLeft+4, y+4, "start", "the producer could not offer the rate")
		}
		for _, check := range r.Checks() {
			for i, m := range markers {
				if m.measure == check.Measure && (m.measure != Rate || check.Missed()) {
					marker(s.x(check.Factor), y, i)
				}
			}
		}
	}
	return c.String()
}
