package grid

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// Table returns a header and a row for each result, with the worst first. A cell whose aim is missed is bold.
func Table(results []Result) [][]string {
	rows := [][]string{{
		"point", "worst factor", "delivered", "p50, ms", "p99, ms", "CPU ms per MB", "of Kafka", "writes per MB", "W, ms", "seconds", "had", "remarks",
	}}
	for _, r := range Rank(results) {
		rows = append(rows, r.row())
	}
	return rows
}

func (r Result) row() []string {
	marked := func(measure, cell string) string {
		if slices.ContainsFunc(r.Checks(), func(c Check) bool { return c.Measure == measure && c.Missed() }) {
			return "**" + cell + "**"
		}
		return cell
	}
	both := func(measure, format string, of func(Turn) float64) string {
		cell := marked(measure, fmt.Sprintf(format, of(r.Gregor)))
		if r.Kafka != nil {
			cell += " / " + fmt.Sprintf(format, of(*r.Kafka))
		}
		return cell
	}
	worst, cpuShare, writes := "-", "-", "-"
	if c := r.Worst(); c.Measure != "" {
		worst = marked(c.Measure, fmt.Sprintf("%.2f %s", c.Factor, c.Measure))
	}
	if r.Comparable() {
		cpuShare = marked(CPU, fmt.Sprintf("%.2f", r.Gregor.CPU/r.Kafka.CPU))
	}
	if !math.IsNaN(r.Gregor.Writes) {
		writes = marked(Writes, fmt.Sprintf("%.0f", r.Gregor.Writes))
	}
	return []string{
		"`" + r.String() + "`", worst,
		both(Rate, "%.2f", func(t Turn) float64 { return t.Delivered }),
		both(P50, "%.1f", func(t Turn) float64 { return t.P50 }),
		both(P99, "%.1f", func(t Turn) float64 { return t.P99 }),
		both("", "%.1f", func(t Turn) float64 { return t.CPU }),
		cpuShare, writes, fmt.Sprintf("%.2f", r.W),
		both("", "%.3g", func(t Turn) float64 { return t.Seconds }),
		r.Gregor.events(), strings.Join(r.remarks(), "; "),
	}
}

func (t Turn) events() string {
	switch {
	case t.Released && t.Rolled:
		return "release, roll"
	case t.Released:
		return "release"
	case t.Rolled:
		return "roll"
	}
	return "-"
}

// consumersBehind is the part of the delivered records below which the consumers have not kept up.
const consumersBehind = 0.9

func (r Result) remarks() (remarks []string) {
	switch {
	case r.ProducerLimited():
		remarks = append(remarks, "the producer could not offer the rate, so no aim applies")
	case !r.Gregor.KeptUp():
		remarks = append(remarks, "gregor did not take the rate")
	}
	if g := r.Gregor; g.Consumed < consumersBehind*min(g.Delivered, 1) {
		remarks = append(remarks, fmt.Sprintf("gregor's consumers read only %.2f", g.Consumed))
	}
	k := r.Kafka
	if k == nil || r.ProducerLimited() {
		return remarks
	}
	if !k.KeptUp() {
		remarks = append(remarks, "Kafka did not reach the rate, so no aim compares with Kafka")
	}
	if k.Consumed < consumersBehind*min(k.Delivered, 1) {
		remarks = append(remarks, fmt.Sprintf("Kafka's consumers read only %.2f", k.Consumed))
	}
	if k.Compiling > 0 {
		remarks = append(remarks, fmt.Sprintf("Kafka compiled for %.0f%%", 100*k.Compiling))
	}
	return remarks
}

// KafkaFaster returns a sentence for each measure in which Kafka is better than gregor at some point, whatever the aims allow.
func KafkaFaster(results []Result) (sentences []string) {
	compared := slices.DeleteFunc(slices.Clone(results), func(r Result) bool { return !r.Comparable() })
	for _, m := range []struct {
		what, format string
		cost         func(Turn) float64
	}{
		{"delivers a rate that gregor does not", "%.0f%% short", func(t Turn) float64 {
			if t.KeptUp() {
				return 0
			}
			return 100 * (1 - t.Delivered)
		}},
		{"has the lower p50", "%.1f ms", func(t Turn) float64 { return t.P50 }},
		{"has the lower p99", "%.1f ms", func(t Turn) float64 { return t.P99 }},
		{"takes less CPU time", "%.1f ms per MB", func(t Turn) float64 { return t.CPU }},
	} {
		gap := func(r Result) float64 { return m.cost(r.Gregor) - m.cost(*r.Kafka) }
		faster, widest := 0, Result{}
		for _, r := range compared {
			if gap(r) <= 0 {
				continue
			}
			if faster++; faster == 1 || gap(r) > gap(widest) {
				widest = r
			}
		}
		if faster > 0 {
			sentences = append(sentences, fmt.Sprintf("Kafka %s at %d of %d points. The gap is widest at `%s`: "+m.format+" against gregor's "+m.format+".",
				m.what, faster, len(compared), widest.Point, m.cost(*widest.Kafka), m.cost(widest.Gregor)))
		}
	}
	return sentences
}
