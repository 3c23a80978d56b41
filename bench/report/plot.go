package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/bench/svg"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// Curve is one broker's latency at growing rates.
type Curve struct {
	Name   string
	Points []Point
}

type Point struct {
	Records float64 // acknowledged per second
	P99     float64 // milliseconds
	// Overloaded says that the broker did not reach the offered rate.
	Overloaded bool
}

func (c Curve) Overloaded() bool {
	return slices.ContainsFunc(c.Points, func(p Point) bool { return p.Overloaded })
}

// The size of the plot, and the edges of the area between its axes.
const (
	plotWidth, plotHeight = 720, 400
	plotLeft, plotRight   = 72, 700
	PlotTop, PlotBottom   = 64, 344
)

var plotStyles = map[string]struct{ label, color, dashes string }{
	"gregor": {"gregor", "#2f81f7", "none"},
	"kafka":  {"Apache Kafka " + harness.KafkaVersion, "#d4690f", "6 4"},
}

// Axes map records per second to x, and milliseconds to y on a logarithmic scale.
type Axes struct {
	Step, Most float64 // records per second between two labels, and at the right edge
	Low, High  float64 // powers of ten at the bottom and at the top
}

func AxesFor(curves []Curve) Axes {
	most, low, high := 1.0, 0.0, 1.0
	for _, c := range curves {
		for _, p := range c.Points {
			most, low, high = max(most, p.Records), min(low, math.Log10(p.P99)), max(high, math.Log10(p.P99))
		}
	}
	step := math.Pow(10, math.Floor(math.Log10(most)))
	if most < 4*step {
		step /= 2
	}
	return Axes{step, math.Ceil(most/step) * step, math.Floor(low), math.Ceil(high)}
}

func (a Axes) x(records float64) float64 { return plotLeft + records/a.Most*(plotRight-plotLeft) }

func (a Axes) y(ms float64) float64 {
	return PlotBottom - (math.Log10(ms)-a.Low)/(a.High-a.Low)*(PlotBottom-PlotTop)
}

// canvas adds the elements of this plot.
type canvas struct{ *svg.Canvas }

func (c canvas) marker(x, y float64, color string, overloaded bool) {
	if overloaded {
		c.Add(`<path d="M%.1f %.1fl10 10m0 -10l-10 10" fill="none" stroke="%s" stroke-width="2.5"/>`, x-5, y-5, color)
	} else {
		c.Add(`<circle cx="%.1f" cy="%.1f" r="3.5" fill="%s"/>`, x, y, color)
	}
}

const SweepPlotTitle = "p99 latency against throughput"

// Plot draws p99 latency against throughput as an SVG.
func Plot(curves []Curve) string {
	const title = "Three brokers on two CPUs, three replicas, acks=all, batches of 2 KB"
	a := AxesFor(curves)
	c := canvas{svg.New(plotWidth, plotHeight, 14, SweepPlotTitle+". "+title)}
	c.Text(plotLeft, 20, "start", title)
	c.grid(a)
	legend := float64(plotLeft)
	for _, line := range curves {
		style := plotStyles[line.Name]
		var path []string
		for _, p := range line.Points {
			path = append(path, fmt.Sprintf("%.1f %.1f", a.x(p.Records), a.y(p.P99)))
			c.marker(a.x(p.Records), a.y(p.P99), style.color, p.Overloaded)
		}
		// The second part of the path is the line's sample in the legend.
		c.Add(`<path d="M%sM%.0f 42h28" fill="none" stroke="%s" stroke-width="2" stroke-dasharray="%s"/>`,
			strings.Join(path, "L"), legend, style.color, style.dashes)
		c.Text(legend+36, 47, "start", style.label)
		legend += 64 + 7*float64(len(style.label))
	}
	c.marker(legend+5, 42, svg.Ink, true)
	c.Text(legend+18, 47, "start", "offered rate not reached")
	return c.String()
}

// grid draws the lines and the labels of both axes.
func (c canvas) grid(a Axes) {
	for records := 0.0; records <= a.Most; records += a.Step {
		c.GridLine(a.x(records), PlotTop, a.x(records), PlotBottom)
		c.Text(a.x(records), PlotBottom+20, "middle", fmt.Sprintf("%g", records/1000))
	}
	for power := a.Low; power <= a.High; power++ {
		ms := math.Pow(10, power)
		c.GridLine(plotLeft, a.y(ms), plotRight, a.y(ms))
		c.Text(plotLeft-8, a.y(ms)+5, "end", fmt.Sprintf("%g", ms))
	}
	c.Text((plotLeft+plotRight)/2, plotHeight-12, "middle", "throughput, thousand records of 1 KB per second")
	c.Add(`<g transform="translate(18 %d) rotate(-90)">`, (PlotTop+PlotBottom)/2)
	c.Text(0, 0, "middle", "p99 produce latency, ms (log scale)")
	c.Add(`</g>`)
}
