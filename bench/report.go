package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// report collects what one scenario measured, as Markdown.
type report struct {
	// aims are rows of the table of aims, without the scenario's number.
	aims []string
	body strings.Builder
	// plot is an SVG.
	plot, plotTitle string
	// kafkaFaster has a sentence for each result in which Kafka is better than gregor.
	kafkaFaster []string
	// warnings say what was left out.
	warnings []string
	// warmups say how each of Kafka's warm-ups ended.
	warmups []string
}

// section adds a heading and a table, whose first row is its header.
func (r *report) section(title string, rows ...[]string) {
	fmt.Fprintf(&r.body, "\n## %s\n\n", title)
	for i, row := range rows {
		fmt.Fprintf(&r.body, "| %s |\n", strings.Join(row, " | "))
		if i == 0 {
			r.body.WriteString("|" + strings.Repeat("---|", len(row)) + "\n")
		}
	}
}

// column is a further column of a table of costs.
type column struct {
	title string
	cell  func(*series) string
}

var latencyColumns = []column{
	{"request p50, ms", func(s *series) string { return s.p50().format("%.2f") }},
	{"p99, ms", func(s *series) string { return s.p99().format("%.1f") }},
}

// costs is a scenario whose result is CPU per unit, such as a batch or a poll.
func (r *report) costs(title, unit string, all []*series, more ...column) {
	columns := slices.Concat([]column{
		{"", func(s *series) string { return s.line }},
		{"broker CPU per " + unit + ", microseconds", func(s *series) string { return s.cpuEach().format("%.2f") }},
		{"of Kafka", func(s *series) string { return ratio(s, find(all, "kafka"), (*series).cpuEach) }},
		{"compiler threads, left out", func(s *series) string { return fmt.Sprintf("%.2f", s.spread(sample.compilerEach).median) }},
		{"per second", func(s *series) string { return s.spread(sample.perSecond).format("%.0f") }},
	}, more, []column{{"stolen at most", func(s *series) string { return fmt.Sprintf("%.1f%%", 100*s.mostStolen()) }}})
	rows := make([][]string, 1+len(all))
	for _, c := range columns {
		rows[0] = append(rows[0], c.title)
		for i, s := range all {
			rows[1+i] = append(rows[1+i], c.cell(s))
		}
	}
	r.section(title, rows...)
}

func (r *report) noteWarmups() {
	if len(r.warmups) > 0 {
		r.note("Kafka's warm-up, with the compiler threads' share of its CPU time at the end: %s.", strings.Join(r.warmups, ", "))
	}
}

// wrap breaks a paragraph into lines of at most 140 columns, and indents all but the first.
func wrap(text, indent string) string {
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

// table is a scenario whose result is CPU per byte.
func (r *report) table(title, per string, all []*series) {
	fmt.Fprintf(&r.body, "\n## %s\n\n| | CPU-s per %s | of the floor | of Kafka | with the client's CPU | of the floor | MB/s | system calls per MB | stolen at most |\n|---|---|---|---|---|---|---|---|---|\n", title, per)
	floor, kafka := find(all, "floor"), find(all, "kafka")
	for _, s := range all {
		calls := "-"
		if s.callsPerMB >= 0 {
			calls = fmt.Sprintf("%.1f", s.callsPerMB)
		}
		fmt.Fprintf(&r.body, "| %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", s.line, s.cpuPerGB().format("%.3f"),
			ratio(s, floor, (*series).cpuPerGB), ratio(s, kafka, (*series).cpuPerGB),
			s.bothPerGB().format("%.3f"), ratio(s, floor, (*series).bothPerGB), s.rate().format("%.0f"), calls, 100*s.mostStolen())
	}
}

// note adds a paragraph below what was written last.
func (r *report) note(format string, args ...any) {
	r.body.WriteString("\n" + wrap(fmt.Sprintf(format, args...), "") + "\n")
}

func find(all []*series, line string) *series {
	for _, s := range all {
		if s.line == line {
			return s
		}
	}
	return nil
}

func ratio(s, to *series, of func(*series) spread) string {
	if to == nil || s == to {
		return "-"
	}
	return fmt.Sprintf("%.2f", of(s).median/of(to).median)
}

func (r *report) ratioAim(what string, all []*series, of, to string, cost func(*series) spread, most float64) {
	a, b := find(all, of), find(all, to)
	if a == nil || b == nil {
		return
	}
	r.aim(what+stillCompiling(b), cost(a).median/cost(b).median, most)
}

// gainAim notes a ratio of two rates that shall reach least.
func (r *report) gainAim(what string, all []*series, of, to string, least float64) {
	a, b := find(all, of), find(all, to)
	if a == nil || b == nil {
		return
	}
	got := a.spread(sample.perSecond).median / b.spread(sample.perSecond).median
	r.aims = append(r.aims, fmt.Sprintf("| %s | %.2f | at least %g | %s |", what+stillCompiling(b), got, least, verdict(least, got)))
}

// compare notes a cost if Kafka's is the lower one. The format prints a cost with its unit.
func (r *report) compare(what, format string, gregor, kafka float64) {
	if kafka < gregor {
		r.kafkaFaster = append(r.kafkaFaster, fmt.Sprintf("For %s, Kafka takes "+format+" and gregor "+format+".", what, kafka, gregor))
	}
}

// compareTimes is compare for the rows of a table.
func (r *report) compareTimes(what, format string, all []*series, cost func(*series) spread) {
	if gregor, kafka := find(all, "gregor"), find(all, "kafka"); gregor != nil && kafka != nil {
		r.compare(what, format, cost(gregor).median, cost(kafka).median)
	}
}

// compareRates notes a throughput if Kafka's is the higher one.
func (r *report) compareRates(what string, all []*series) {
	if gregor, kafka := find(all, "gregor"), find(all, "kafka"); gregor != nil && kafka != nil && kafka.rate().median > gregor.rate().median {
		r.kafkaFaster = append(r.kafkaFaster, fmt.Sprintf("In %s, Kafka reaches %.0f MB/s and gregor %.0f MB/s.", what, kafka.rate().median, gregor.rate().median))
	}
}

// stillCompiling returns a warning about a ratio to s, or "".
func stillCompiling(s *series) string {
	if share := s.spread(sample.compilerShare).median; share > busyShare {
		return fmt.Sprintf(" (Kafka was still compiling, with %.0f%% of its CPU time, so the ratio favors gregor)", 100*share)
	}
	return ""
}

// aim notes a ratio that shall not exceed most.
func (r *report) aim(what string, got, most float64) {
	r.aims = append(r.aims, fmt.Sprintf("| %s | %.2f | at most %g | %s |", what, got, most, verdict(got, most)))
}

// limitAim notes a number that shall not exceed most.
func (r *report) limitAim(what string, got, most float64) {
	r.aims = append(r.aims, fmt.Sprintf("| %s | %.1f | at most %g | %s |", what, got, most, verdict(got, most)))
}

// leastAim notes a number that shall reach least.
func (r *report) leastAim(what string, got, least float64) {
	r.aims = append(r.aims, fmt.Sprintf("| %s | %.0f | at least %g | %s |", what, got, least, verdict(least, got)))
}

func verdict(got, most float64) string {
	if got <= most {
		return "met"
	}
	return "**missed**"
}

func (r *report) latencies(title string, order []string, rows map[string]*latencies) {
	fmt.Fprintf(&r.body, "\n## %s\n\n| | p50 | p99 | p99.9 | p99 of all | p99.9 of all | CPU per record | stolen at most |\n|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		l := rows[name]
		fmt.Fprintf(&r.body, "| %s | %s | %s | %s | %.0f | %.0f | %s | %.1f%% |\n", name, spreadOf(l.p50).format("%.0f"), spreadOf(l.p99).format("%.0f"),
			spreadOf(l.p999).format("%.0f"), l.tail(0.99), l.tail(0.999), spreadOf(l.cpu).format("%.1f"), 100*l.mostStolen)
	}
}

func (r *report) footprint(order []string, first map[string][]float64, rss, anon, idleCPU, after, sizes map[string]float64, idle time.Duration) {
	fmt.Fprintf(&r.body, "\n## 12. Start and footprint\n\n| | exec to first acknowledged record, ms | resident after %s idle, MB | of it private memory, MB | CPU at rest, ms per s | resident after the other scenarios with one broker, MB | program, MB |\n|---|---|---|---|---|---|---|\n", 2*idle)
	for _, name := range order {
		fmt.Fprintf(&r.body, "| %s | %s | %.1f | %.1f | %.1f | %.1f | %.1f |\n", name, spreadOf(first[name]).format("%.1f"),
			rss[name], anon[name], idleCPU[name], after[name], sizes[name])
	}
	r.body.WriteString("\nThe program is gregor's stripped binary, and Kafka's jars without the JVM.\n")
}

// floods is a table of what was done as often as it could be.
func (r *report) floods(title, what string, order []string, rows map[string]*floods) {
	fmt.Fprintf(&r.body, "\n## %s\n\n| | %ss per second | broker CPU per %s, microseconds | of Kafka | stolen at most |\n|---|---|---|---|---|\n", title, what, what)
	for _, name := range order {
		f := rows[name]
		fmt.Fprintf(&r.body, "| %s | %s | %s | %s | %.1f%% |\n", name, spreadOf(f.rate).format("%.0f"), spreadOf(f.cpu).format("%.1f"),
			medianRatio(name, f.cpu, kafkas(rows, func(f *floods) []float64 { return f.cpu })), 100*f.stolen)
	}
}

// kafkas are Kafka's numbers, nil without it.
func kafkas[T any](rows map[string]*T, of func(*T) []float64) []float64 {
	if k := rows["kafka"]; k != nil {
		return of(k)
	}
	return nil
}

// medianRatio is what a median is of Kafka's.
func medianRatio(name string, values, kafka []float64) string {
	if name == "kafka" || len(kafka) == 0 {
		return "-"
	}
	return fmt.Sprintf("%.2f", spreadOf(values).median/spreadOf(kafka).median)
}

func (r *report) rebalances(title string, order []string, rows map[string]*rebalances) {
	fmt.Fprintf(&r.body, "\n## %s\n\n| | all join: s until stable | broker CPU-s | of Kafka | one more joins: s until stable | broker CPU-s | of Kafka | at rest: broker CPU per heartbeat, microseconds | of Kafka | stolen at most |\n|---|---|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		x := rows[name]
		fmt.Fprintf(&r.body, "| %s | %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", name,
			spreadOf(x.joinWall).format("%.2f"), spreadOf(x.joinCPU).format("%.3f"), medianRatio(name, x.joinCPU, kafkas(rows, func(x *rebalances) []float64 { return x.joinCPU })),
			spreadOf(x.moreWall).format("%.2f"), spreadOf(x.moreCPU).format("%.3f"), medianRatio(name, x.moreCPU, kafkas(rows, func(x *rebalances) []float64 { return x.moreCPU })),
			spreadOf(x.beatCPU).format("%.1f"), medianRatio(name, x.beatCPU, kafkas(rows, func(x *rebalances) []float64 { return x.beatCPU })), 100*x.stolen)
	}
}

func (r *report) settles(order []string, rows map[string]map[string]*settles) {
	r.body.WriteString("\n## 10.4 A group of three real clients, KIP-848: seconds until every partition is consumed again\n\n| client | | one joins | one leaves | one is killed |\n|---|---|---|---|---|\n")
	for _, c := range settleClients {
		for _, name := range order {
			x := rows[name][c.name]
			fmt.Fprintf(&r.body, "| %s | %s | %s | %s | %s |\n", c.name, name,
				spreadOf(x.join).format("%.2f"), spreadOf(x.leave).format("%.2f"), spreadOf(x.kill).format("%.1f"))
		}
	}
}

func (r *report) loads(title string, states, order []string, rows map[string]map[string]*loads) {
	fmt.Fprintf(&r.body, "\n## %s\n\n| | log of the shard | MB | exec to the first answer, s | CPU-s until then | load alone, s | resident then, MB |\n|---|---|---|---|---|---|---|\n", title)
	for _, state := range states {
		for _, name := range order {
			l, bare := rows[state][name], rows[states[0]][name]
			alone := "-"
			if l != bare {
				alone = fmt.Sprintf("%.2f", spreadOf(l.ready).median-spreadOf(bare.ready).median)
			}
			fmt.Fprintf(&r.body, "| %s | %s | %.0f | %s | %s | %s | %s |\n", name, state, l.logMB,
				spreadOf(l.ready).format("%.2f"), spreadOf(l.cpu).format("%.2f"), alone, spreadOf(l.resident).format("%.0f"))
		}
	}
}

func cpuOf(x *txns) []float64 { return x.cpu }

func (r *report) steadyTxns(title string, order []string, with, without map[string]*txns) {
	fmt.Fprintf(&r.body, "\n## %s\n\n| | commits per second | broker CPU per 100 ms, microseconds | of Kafka | without transactions | EndTxn p50 | p99 | first write after it p50 | p99 | stolen at most |\n|---|---|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		x, plain := with[name], without[name]
		fmt.Fprintf(&r.body, "| %s | %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", name,
			spreadOf(x.rate).format("%.1f"), spreadOf(x.cpu).format("%.0f"), medianRatio(name, x.cpu, kafkas(with, cpuOf)),
			spreadOf(plain.cpu).format("%.0f"),
			spreadOf(x.end50).format("%.0f"), spreadOf(x.end99).format("%.0f"), spreadOf(x.first50).format("%.0f"), spreadOf(x.first99).format("%.0f"),
			100*max(x.stolen, plain.stolen))
	}
}

func (r *report) singleTxns(title string, order []string, rows map[string]*txns) {
	fmt.Fprintf(&r.body, "\n## %s\n\n| | commits per second | broker CPU per transaction, microseconds | of Kafka | transaction p50 | p99 | of it EndTxn p50 | p99 | stolen at most |\n|---|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		x := rows[name]
		fmt.Fprintf(&r.body, "| %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", name,
			spreadOf(x.rate).format("%.0f"), spreadOf(x.cpu).format("%.0f"), medianRatio(name, x.cpu, kafkas(rows, cpuOf)),
			spreadOf(x.whole50).format("%.0f"), spreadOf(x.whole99).format("%.0f"), spreadOf(x.end50).format("%.0f"), spreadOf(x.end99).format("%.0f"), 100*x.stolen)
	}
}

func (r *report) failovers(cs []*cluster, faults []fault, rows map[string]map[string][]float64) {
	fmt.Fprintf(&r.body, "\n## 15. Failover: longest time without an acknowledgement of acks=all, %d brokers, milliseconds\n\n| |", clusterNodes)
	for _, f := range faults {
		fmt.Fprintf(&r.body, " %s |", f.name)
	}
	r.body.WriteString("\n|---|" + strings.Repeat("---|", len(faults)) + "\n")
	for _, c := range cs {
		fmt.Fprintf(&r.body, "| %s |", c.name)
		for _, f := range faults {
			fmt.Fprintf(&r.body, " %s |", spreadOf(rows[c.name][f.name]).format("%.0f"))
		}
		r.body.WriteString("\n")
	}
}
