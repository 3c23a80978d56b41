package throughput

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// ReplicatedSmallBatches measures what three brokers spend on small batches at a moderate rate.
func ReplicatedSmallBatches(b *suite.Bench) error {
	b.Logf("scenario 17: small batches with %d replicas, %d requests/s", brokers.ClusterNodes, clients.SmallRate)
	all, end, err := replicatedTraffic(b, "small")
	defer end()
	if err != nil {
		return err
	}
	var floor floorCluster
	defer floor.stop()
	if err := floor.start(b.Tools.Floor, b.Dir); err != nil {
		return err
	}
	warmup := 7 * b.Warmup // three new JVMs compile on two CPUs
	if b.Clusters[0].Warm {
		warmup = 3 * b.Warmup / 2
	}
	rows, err := b.MeasureTraffic(append(all, &floor.Traffic), clients.SmallRate, warmup)
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("17. Small batches with %d replicas, %d requests/s", brokers.ClusterNodes, clients.SmallRate), "batch", rows, report.LatencyColumns...)
	b.Report.Note("%s The offered load is %d batches per second. CPU time is that of all brokers. The floor is three "+
		"single-threaded servers that exchange the same messages and write the same batches, and check nothing.", clients.SmallLoadText, clients.SmallRate*clients.SmallShape.Batches)
	b.Report.RatioAim("small batches with three replicas against Kafka", rows, "gregor", "kafka", (*stats.Series).CPUEach, 0.5)
	if b.Tools.Durable {
		b.Report.CompareTimes("a small batch with three replicas", "%.0f µs of CPU time", rows, (*stats.Series).CPUEach)
		b.Report.CompareTimes("the p50 of small batches with three replicas", "%.2f ms", rows, (*stats.Series).P50)
		b.Report.CompareTimes("the p99 of small batches with three replicas", "%.1f ms", rows, (*stats.Series).P99)
	} else { // the floor does not sync
		b.Report.RatioAim("small batches with three replicas against the floor", rows, "gregor", "floor", (*stats.Series).CPUEach, 2.5)
	}
	if kafka := report.Find(rows, "kafka"); kafka != nil {
		reached := kafka.Spread(stats.Sample.PerSecond).Median / float64(clients.SmallRate*clients.SmallShape.Batches)
		b.Report.LeastAim("the part of the offered rate that Kafka sustains, %", 100*reached, 95)
	}
	return nil
}

// replicatedTraffic prepares the small batches for each cluster. Each node leads a third of the partitions.
func replicatedTraffic(b *suite.Bench, topic string) (all []*clients.Traffic, end func(), err error) {
	end = func() {
		for _, t := range all {
			t.Close()
			_ = t.S.DeleteTopic(topic) // nothing depends on it
		}
	}
	const led = clients.SmallPartitions / brokers.ClusterNodes
	for _, c := range b.Clusters {
		var replicas [][]int32
		var routes []clients.Route
		for i, node := range c.Nodes {
			l, err := clients.SmallLoad(topic, i*led, led)
			if err != nil {
				return all, end, err
			}
			routes = append(routes, clients.Route{Load: l, Dial: clients.Plainly(node.Addr)})
			replicas = append(replicas, slices.Repeat(brokers.Rotations[i:i+1], led)...)
		}
		if err := c.CreateTopic(topic, replicas); err != nil {
			return all, end, err
		}
		t := &clients.Traffic{S: c.Subject(), Window: clients.InFlight}
		all = append(all, t)
		if err := t.Connect(clients.SmallProducers, routes...); err != nil {
			return all, end, err
		}
		if t.Tail, err = clients.NewTailGroup(topic, kgo.SeedBrokers(c.Addrs()...)); err != nil {
			return all, end, fmt.Errorf("%s: %w", c.Name, err)
		}
	}
	return all, end, nil
}
