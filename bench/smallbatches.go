package main

import (
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The load of many services that each write a little: scenarios 17, 18 and 21.
const (
	smallProducers  = 24
	smallPartitions = 99
	smallRate       = 300 // requests per second in scenario 17; on two slow CPUs, Kafka does not sustain 500
)

var smallShape = shape{records: 2, valueBytes: 1000, batches: 4}

var smallLoadText = fmt.Sprintf("%d idempotent producers write to %d partitions with acks=all. A request has %d batches of %d records of %d B. "+
	"A group of %d consumers reads the records as they arrive.",
	smallProducers, smallPartitions, smallShape.batches, smallShape.records, smallShape.valueBytes, tailMembers)

// smallLoad is requests that go round the partitions from first on.
func smallLoad(topic string, first, partitions int) (*load, error) {
	sh := smallShape
	sh.firstPartition, sh.partitions, sh.requests = first, partitions, partitions
	return newLoad(topic, sh)
}

// replicatedSmallBatches measures what three brokers spend on small batches at a moderate rate.
func (b *bench) replicatedSmallBatches() error {
	b.logf("scenario 17: small batches with %d replicas, %d requests/s", clusterNodes, smallRate)
	all, end, err := b.replicatedTraffic("small")
	defer end()
	if err != nil {
		return err
	}
	var floor floorCluster
	defer floor.stop()
	if err := floor.start(b.tools.floor, b.dir); err != nil {
		return err
	}
	warmup := 7 * b.warmup // three new JVMs compile on two CPUs
	if b.clusters[0].warm {
		warmup = 3 * b.warmup / 2
	}
	rows, err := b.measureTraffic(append(all, &floor.traffic), smallRate, warmup)
	if err != nil {
		return err
	}
	b.report.costs(fmt.Sprintf("17. Small batches with %d replicas, %d requests/s", clusterNodes, smallRate), "batch", rows, latencyColumns...)
	b.report.note("%s The offered load is %d batches per second. CPU time is that of all brokers. The floor is three "+
		"single-threaded servers that exchange the same messages and write the same batches, and check nothing.", smallLoadText, smallRate*smallShape.batches)
	b.report.ratioAim("small batches with three replicas against Kafka", rows, "gregor", "kafka", (*series).cpuEach, 0.5)
	if b.tools.durable {
		b.report.compareTimes("a small batch with three replicas", "%.0f µs of CPU time", rows, (*series).cpuEach)
		b.report.compareTimes("the p50 of small batches with three replicas", "%.2f ms", rows, (*series).p50)
		b.report.compareTimes("the p99 of small batches with three replicas", "%.1f ms", rows, (*series).p99)
	} else { // the floor does not sync
		b.report.ratioAim("small batches with three replicas against the floor", rows, "gregor", "floor", (*series).cpuEach, 2.5)
	}
	if kafka := find(rows, "kafka"); kafka != nil {
		reached := kafka.spread(sample.perSecond).median / float64(smallRate*smallShape.batches)
		b.report.leastAim("the part of the offered rate that Kafka sustains, %", 100*reached, 95)
	}
	return nil
}

// replicatedTraffic prepares the small batches for each cluster. Each node leads a third of the partitions.
func (b *bench) replicatedTraffic(topic string) (all []*traffic, end func(), err error) {
	end = func() {
		for _, t := range all {
			t.close()
			_ = t.s.deleteTopic(topic) // nothing depends on it
		}
	}
	const led = smallPartitions / clusterNodes
	for _, c := range b.clusters {
		var replicas [][]int32
		var routes []route
		for i, node := range c.Nodes {
			l, err := smallLoad(topic, i*led, led)
			if err != nil {
				return all, end, err
			}
			routes = append(routes, route{l, plainly(node.Addr)})
			replicas = append(replicas, slices.Repeat(rotations[i:i+1], led)...)
		}
		if err := c.createTopic(topic, replicas); err != nil {
			return all, end, err
		}
		t := &traffic{s: c.subject(), window: inFlight}
		all = append(all, t)
		if err := t.connect(smallProducers, routes...); err != nil {
			return all, end, err
		}
		if t.tail, err = newTailGroup(topic, kgo.SeedBrokers(c.Addrs()...)); err != nil {
			return all, end, fmt.Errorf("%s: %w", c.name, err)
		}
	}
	return all, end, nil
}
