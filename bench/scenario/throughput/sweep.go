package throughput

import (
	"fmt"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// SweepRates are the offered requests per second.
var SweepRates = []int{125, 250, 500, 750, 1000, 1250, 1500, 2000, 3000, 4000, 5000, 6000, 8000}

// sweepReached is the share of the offered rate at which a broker counts as keeping up.
const sweepReached = 0.9

func reached(m stats.Sample, rate int) bool {
	return m.PerSecond() >= sweepReached*float64(rate*clients.SmallShape.Batches)
}

// Sweep measures latency against throughput with the load of scenario 17. A broker's last rate is
// the first one that it does not reach.
func Sweep(b *suite.Bench) error {
	b.Logf("scenario 18: throughput against latency")
	all, end, err := replicatedTraffic(b, "sweep")
	defer end()
	if err != nil {
		return err
	}
	curves := make([]report.Curve, len(all))
	for i, t := range all {
		curves[i].Name = t.S.Name
		if err := b.WarmUp(t.S, b.Warmup/2, t.Step(clients.SmallRate)); err != nil {
			return err
		}
		if _, err := t.Measure(clients.SmallRate, b.LatencyTime/3); err != nil { // opens the files of all partitions
			return err
		}
	}
	rows := make([][][]string, len(all))
	for _, rate := range b.Rates {
		for i, t := range all {
			if curves[i].Overloaded() {
				continue
			}
			m, err := t.Measure(rate, b.LatencyTime)
			if err == nil && !reached(m, rate) { // one stall must not end the curve
				m, err = t.Measure(rate, b.LatencyTime)
			}
			if err != nil {
				return fmt.Errorf("%d requests/s: %w", rate, err)
			}
			offered, records := rate*clients.SmallShape.Batches*clients.SmallShape.Records, m.PerSecond()*float64(clients.SmallShape.Records)
			curves[i].Points = append(curves[i].Points, report.Point{Records: records, P99: m.P99, Overloaded: !reached(m, rate)})
			rows[i] = append(rows[i], []string{
				t.S.Name, fmt.Sprint(offered), fmt.Sprintf("%.0f", records), fmt.Sprintf("%.2f", m.P50), fmt.Sprintf("%.1f", m.P99), fmt.Sprintf("%.0f", m.CPUEach()),
			})
			b.Logf("  %-8s %5d requests/s offered: %s", t.S.Name, rate, m)
		}
	}
	table := [][]string{{"", "offered records per second", "acknowledged records per second", "p50, ms", "p99, ms", "broker CPU per batch, microseconds"}}
	for _, r := range rows {
		table = append(table, r...)
	}
	b.Report.Section(fmt.Sprintf("18. Throughput against latency, %d brokers, %d replicas", brokers.ClusterNodes, brokers.ClusterNodes), table...)
	b.Report.Note("%s Each rate runs for %s, in an open loop: latency counts from when a request was due. The three brokers and the "+
		"clients share two CPUs, while the other cluster is idle. A broker's last row is the first rate of which it reached less than %.0f%% "+
		"in two attempts.",
		clients.SmallLoadText, b.LatencyTime, 100*sweepReached)
	b.Report.Plot, b.Report.PlotTitle = report.Plot(curves), report.SweepPlotTitle
	return nil
}
