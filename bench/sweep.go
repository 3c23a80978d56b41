package main

import "fmt"

// sweepRates are the offered requests per second.
var sweepRates = []int{125, 250, 500, 750, 1000, 1250, 1500, 2000, 3000, 4000, 5000, 6000, 8000}

// sweepReached is the share of the offered rate at which a broker counts as keeping up.
const sweepReached = 0.9

func reached(m sample, rate int) bool {
	return m.perSecond() >= sweepReached*float64(rate*smallShape.batches)
}

// sweep measures latency against throughput with the load of scenario 17. A broker's last rate is
// the first one that it does not reach.
func (b *bench) sweep() error {
	b.logf("scenario 18: throughput against latency")
	all, end, err := b.replicatedTraffic("sweep")
	defer end()
	if err != nil {
		return err
	}
	curves := make([]curve, len(all))
	for i, t := range all {
		curves[i].name = t.s.name
		if err := b.warmUp(t.s, b.warmup/2, t.step(smallRate)); err != nil {
			return err
		}
		if _, err := t.measure(smallRate, b.latencyTime/3); err != nil { // opens the files of all partitions
			return err
		}
	}
	rows := make([][][]string, len(all))
	for _, rate := range b.rates {
		for i, t := range all {
			if curves[i].overloaded() {
				continue
			}
			m, err := t.measure(rate, b.latencyTime)
			if err == nil && !reached(m, rate) { // one stall must not end the curve
				m, err = t.measure(rate, b.latencyTime)
			}
			if err != nil {
				return fmt.Errorf("%d requests/s: %w", rate, err)
			}
			offered, records := rate*smallShape.batches*smallShape.records, m.perSecond()*float64(smallShape.records)
			curves[i].points = append(curves[i].points, point{records, m.p99, !reached(m, rate)})
			rows[i] = append(rows[i], []string{
				t.s.name, fmt.Sprint(offered), fmt.Sprintf("%.0f", records), fmt.Sprintf("%.2f", m.p50), fmt.Sprintf("%.1f", m.p99), fmt.Sprintf("%.0f", m.cpuEach()),
			})
			b.logf("  %-8s %5d requests/s offered: %s", t.s.name, rate, m)
		}
	}
	table := [][]string{{"", "offered records per second", "acknowledged records per second", "p50, ms", "p99, ms", "broker CPU per batch, microseconds"}}
	for _, r := range rows {
		table = append(table, r...)
	}
	b.report.section(fmt.Sprintf("18. Throughput against latency, %d brokers, %d replicas", clusterNodes, clusterNodes), table...)
	b.report.note("%s Each rate runs for %s, in an open loop: latency counts from when a request was due. The three brokers and the "+
		"clients share two CPUs, while the other cluster is idle. A broker's last row is the first rate of which it reached less than %.0f%% "+
		"in two attempts.",
		smallLoadText, b.latencyTime, 100*sweepReached)
	b.report.plot, b.report.plotTitle = plot(curves), sweepPlotTitle
	return nil
}
