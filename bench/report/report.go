package report

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/stats"
)

// Report collects what one scenario measured, as Markdown.
type Report struct {
	// Aims are rows of the table of aims, without the scenario's number.
	Aims []string
	Body strings.Builder
	// Plot is an SVG.
	Plot, PlotTitle string
	// KafkaFaster has a sentence for each result in which Kafka is better than gregor.
	KafkaFaster []string
	// Warnings say what was left out.
	Warnings []string
	// Warmups say how each of Kafka's warm-ups ended.
	Warmups []string
}

// Section adds a heading and a table, whose first row is its header.
func (r *Report) Section(title string, rows ...[]string) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n", title)
	for i, row := range rows {
		fmt.Fprintf(&r.Body, "| %s |\n", strings.Join(row, " | "))
		if i == 0 {
			r.Body.WriteString("|" + strings.Repeat("---|", len(row)) + "\n")
		}
	}
}

// Column is a further column of a table of costs.
type Column struct {
	Title string
	Cell  func(*stats.Series) string
}

var LatencyColumns = []Column{
	{"request p50, ms", func(s *stats.Series) string { return s.P50().Format("%.2f") }},
	{"p99, ms", func(s *stats.Series) string { return s.P99().Format("%.1f") }},
}

// Costs is a scenario whose result is CPU per unit, such as a batch or a poll.
func (r *Report) Costs(title, unit string, all []*stats.Series, more ...Column) {
	columns := slices.Concat([]Column{
		{"", func(s *stats.Series) string { return s.Line }},
		{"broker CPU per " + unit + ", microseconds", func(s *stats.Series) string { return s.CPUEach().Format("%.2f") }},
		{"of Kafka", func(s *stats.Series) string { return Ratio(s, Find(all, "kafka"), (*stats.Series).CPUEach) }},
		{"compiler threads, left out", func(s *stats.Series) string { return fmt.Sprintf("%.2f", s.Spread(stats.Sample.CompilerEach).Median) }},
		{"per second", func(s *stats.Series) string { return s.Spread(stats.Sample.PerSecond).Format("%.0f") }},
	}, more, []Column{{"stolen at most", func(s *stats.Series) string { return fmt.Sprintf("%.1f%%", 100*s.MostStolen()) }}})
	rows := make([][]string, 1+len(all))
	for _, c := range columns {
		rows[0] = append(rows[0], c.Title)
		for i, s := range all {
			rows[1+i] = append(rows[1+i], c.Cell(s))
		}
	}
	r.Section(title, rows...)
}

func (r *Report) NoteWarmups() {
	if len(r.Warmups) > 0 {
		r.Note("Kafka's warm-up, with the compiler threads' share of its CPU time at the end: %s.", strings.Join(r.Warmups, ", "))
	}
}

// Wrap breaks a paragraph into lines of at most 140 columns, and indents all but the first.
func Wrap(text, indent string) string {
	var lines []string
	for word := range strings.FieldsSeq(text) {
		switch last := len(lines) - 1; {
		case last < 0:
			lines = append(lines, word)
		case len(lines[last])+1+len(word) > 140:
			lines = append(lines, indent+word)
		default:
			lines[last] += " " + word
		}
	}
	return strings.Join(lines, "\n")
}

// Table is a scenario whose result is CPU per byte.
func (r *Report) Table(title, per string, all []*stats.Series) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n| | CPU-s per %s | of the floor | of Kafka | with the client's CPU | of the floor | MB/s | system calls per MB | stolen at most |\n|---|---|---|---|---|---|---|---|---|\n", title, per)
	floor, kafka := Find(all, "floor"), Find(all, "kafka")
	for _, s := range all {
		calls := "-"
		if s.CallsPerMB >= 0 {
			calls = fmt.Sprintf("%.1f", s.CallsPerMB)
		}
		fmt.Fprintf(&r.Body, "| %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", s.Line, s.CPUPerGB().Format("%.3f"),
			Ratio(s, floor, (*stats.Series).CPUPerGB), Ratio(s, kafka, (*stats.Series).CPUPerGB),
			s.BothPerGB().Format("%.3f"), Ratio(s, floor, (*stats.Series).BothPerGB), s.Rate().Format("%.0f"), calls, 100*s.MostStolen())
	}
}

// Note adds a paragraph below what was written last.
func (r *Report) Note(format string, args ...any) {
	r.Body.WriteString("\n" + Wrap(fmt.Sprintf(format, args...), "") + "\n")
}

func Find(all []*stats.Series, line string) *stats.Series {
	for _, s := range all {
		if s.Line == line {
			return s
		}
	}
	return nil
}

func Ratio(s, to *stats.Series, of func(*stats.Series) stats.Spread) string {
	if to == nil || s == to {
		return "-"
	}
	return fmt.Sprintf("%.2f", of(s).Median/of(to).Median)
}

func (r *Report) RatioAim(what string, all []*stats.Series, of, to string, cost func(*stats.Series) stats.Spread, most float64) {
	a, b := Find(all, of), Find(all, to)
	if a == nil || b == nil {
		return
	}
	r.Aim(what+stillCompiling(b), cost(a).Median/cost(b).Median, most)
}

// GainAim notes a ratio of two rates that shall reach least.
func (r *Report) GainAim(what string, all []*stats.Series, of, to string, least float64) {
	a, b := Find(all, of), Find(all, to)
	if a == nil || b == nil {
		return
	}
	got := a.Spread(stats.Sample.PerSecond).Median / b.Spread(stats.Sample.PerSecond).Median
	r.Aims = append(r.Aims, fmt.Sprintf("| %s | %.2f | at least %g | %s |", what+stillCompiling(b), got, least, verdict(least, got)))
}

// Compare notes a cost if Kafka's is the lower one. The format prints a cost with its unit.
func (r *Report) Compare(what, format string, gregor, kafka float64) {
	if kafka < gregor {
		r.KafkaFaster = append(r.KafkaFaster, fmt.Sprintf("For %s, Kafka takes "+format+" and gregor "+format+".", what, kafka, gregor))
	}
}

// CompareTimes is compare for the rows of a table.
func (r *Report) CompareTimes(what, format string, all []*stats.Series, cost func(*stats.Series) stats.Spread) {
	if gregor, kafka := Find(all, "gregor"), Find(all, "kafka"); gregor != nil && kafka != nil {
		r.Compare(what, format, cost(gregor).Median, cost(kafka).Median)
	}
}

// CompareRates notes a throughput if Kafka's is the higher one.
func (r *Report) CompareRates(what string, all []*stats.Series) {
	if gregor, kafka := Find(all, "gregor"), Find(all, "kafka"); gregor != nil && kafka != nil && kafka.Rate().Median > gregor.Rate().Median {
		r.KafkaFaster = append(r.KafkaFaster, fmt.Sprintf("In %s, Kafka reaches %.0f MB/s and gregor %.0f MB/s.", what, kafka.Rate().Median, gregor.Rate().Median))
	}
}

// stillCompiling returns a warning about a ratio to s, or "".
func stillCompiling(s *stats.Series) string {
	if share := s.Spread(stats.Sample.CompilerShare).Median; share > brokers.BusyShare {
		return fmt.Sprintf(" (Kafka was still compiling, with %.0f%% of its CPU time, so the ratio favors gregor)", 100*share)
	}
	return ""
}

// Aim notes a ratio that shall not exceed most.
func (r *Report) Aim(what string, got, most float64) {
	r.Aims = append(r.Aims, fmt.Sprintf("| %s | %.2f | at most %g | %s |", what, got, most, verdict(got, most)))
}

// LimitAim notes a number that shall not exceed most.
func (r *Report) LimitAim(what string, got, most float64) {
	r.Aims = append(r.Aims, fmt.Sprintf("| %s | %.1f | at most %g | %s |", what, got, most, verdict(got, most)))
}

// LeastAim notes a number that shall reach least.
func (r *Report) LeastAim(what string, got, least float64) {
	r.Aims = append(r.Aims, fmt.Sprintf("| %s | %.0f | at least %g | %s |", what, got, least, verdict(least, got)))
}

func verdict(got, most float64) string {
	if got <= most {
		return "met"
	}
	return "**missed**"
}

func (r *Report) Latencies(title string, order []string, rows map[string]*stats.Latencies) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n| | p50 | p99 | p99.9 | p99 of all | p99.9 of all | CPU per record | stolen at most |\n|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		l := rows[name]
		fmt.Fprintf(&r.Body, "| %s | %s | %s | %s | %.0f | %.0f | %s | %.1f%% |\n", name, stats.SpreadOf(l.P50).Format("%.0f"), stats.SpreadOf(l.P99).Format("%.0f"),
			stats.SpreadOf(l.P999).Format("%.0f"), l.Tail(0.99), l.Tail(0.999), stats.SpreadOf(l.CPU).Format("%.1f"), 100*l.MostStolen)
	}
}

func (r *Report) Footprint(order []string, first map[string][]float64, rss, anon, idleCPU, after, sizes map[string]float64, idle time.Duration) {
	fmt.Fprintf(&r.Body, "\n## 12. Start and footprint\n\n| | exec to first acknowledged record, ms | resident after %s idle, MB | of it private memory, MB | CPU at rest, ms per s | resident after the other scenarios with one broker, MB | program, MB |\n|---|---|---|---|---|---|---|\n", 2*idle)
	for _, name := range order {
		fmt.Fprintf(&r.Body, "| %s | %s | %.1f | %.1f | %.1f | %.1f | %.1f |\n", name, stats.SpreadOf(first[name]).Format("%.1f"),
			rss[name], anon[name], idleCPU[name], after[name], sizes[name])
	}
	r.Body.WriteString("\nThe program is gregor's stripped binary, and Kafka's jars without the JVM.\n")
}

// Floods is a table of what was done as often as it could be.
func (r *Report) Floods(title, what string, order []string, rows map[string]*stats.Floods) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n| | %ss per second | broker CPU per %s, microseconds | of Kafka | stolen at most |\n|---|---|---|---|---|\n", title, what, what)
	for _, name := range order {
		f := rows[name]
		fmt.Fprintf(&r.Body, "| %s | %s | %s | %s | %.1f%% |\n", name, stats.SpreadOf(f.Rate).Format("%.0f"), stats.SpreadOf(f.CPU).Format("%.1f"),
			MedianRatio(name, f.CPU, Kafkas(rows, func(f *stats.Floods) []float64 { return f.CPU })), 100*f.Stolen)
	}
}

// Kafkas are Kafka's numbers, nil without it.
func Kafkas[T any](rows map[string]*T, of func(*T) []float64) []float64 {
	if k := rows["kafka"]; k != nil {
		return of(k)
	}
	return nil
}

// MedianRatio is what a median is of Kafka's.
func MedianRatio(name string, values, kafka []float64) string {
	if name == "kafka" || len(kafka) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", stats.SpreadOf(values).Median/stats.SpreadOf(kafka).Median)
}
