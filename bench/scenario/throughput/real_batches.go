package throughput

import (
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/protocol"
)

func RealBatchesScenario(number, library string, codec protocol.Codec) suite.Scenario {
	run := func(b *suite.Bench) error {
		return realBatches(b, number, suite.Recording{Library: library, Codec: codec, BatchSize: suite.DefaultBatchSize})
	}
	return suite.Scenario{Number: number, Run: run, Uses: suite.EncryptedClusters, Limit: 7 * time.Minute}
}

// realBatches measures compressed batches of a real client, with three replicas and TLS.
func realBatches(b *suite.Bench, number string, r suite.Recording) error {
	name := fmt.Sprintf("%s batches of %s with three replicas and TLS", clients.CodecName(r.Codec), r.Library)
	b.Logf("scenario %s: %s", number, name)
	recorder, recorded := b.Clusters[0], b.NextTopic("recorded")
	if err := recorder.CreateTopic(recorded, brokers.Rotations[:1]); err != nil {
		return err
	}
	batches, err := b.RecordBatches(recorder.Subject(), recorded, r)
	if err != nil {
		return err
	}
	var all []*clients.Traffic
	topic, warmup := b.NextTopic("real"), 3*b.Warmup/2
	for _, c := range b.Clusters {
		if !c.Warm {
			c.Warm, warmup = true, 7*b.Warmup // three new JVMs compile on two CPUs
		}
		t := &clients.Traffic{S: c.Subject(), Window: clients.InFlight}
		defer t.S.DeleteTopic(topic) //nolint:errcheck // nothing depends on it
		defer t.Close()
		if err := replayIn(t, c, topic, batches); err != nil {
			return err
		}
		all = append(all, t)
	}
	rows, err := b.MeasureTraffic(all, suite.RealBatchRate, warmup)
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("%s %s, %d requests/s", number, name, suite.RealBatchRate), "batch", rows, report.LatencyColumns...)
	b.Report.Note("%s Producers and replication use TLS 1.3. CPU time is that of all brokers.", r.Describe(batches[0], brokers.ClusterNodes*suite.RealBatchPartitions))
	b.Report.RatioAim(name+" against Kafka", rows, "gregor", "kafka", (*stats.Series).CPUEach, 0.6)
	return nil
}

// replayIn creates a topic of which each node leads a third, and connects the producers over TLS.
func replayIn(t *clients.Traffic, c *brokers.Cluster, topic string, batches []protocol.Batch) error {
	var replicas [][]int32
	var routes []clients.Route
	for i, dial := range c.DialTLS {
		l, err := clients.NewLoad(topic, clients.Shape{Recorded: batches, Batches: suite.RealBatchesTogether, Partitions: suite.RealBatchPartitions, FirstPartition: len(replicas)})
		if err != nil {
			return err
		}
		routes = append(routes, clients.Route{Load: l, Dial: dial})
		replicas = append(replicas, slices.Repeat(brokers.Rotations[i:i+1], suite.RealBatchPartitions)...)
	}
	if err := c.CreateTopic(topic, replicas); err != nil {
		return err
	}
	return t.Connect(suite.RealBatchProducers, routes...)
}

// JavaBatchesScenario takes the batch.size with which a batch holds about 58 KB of JSON, and the aim against Kafka.
func JavaBatchesScenario(number string, codec protocol.Codec, batchSize int, aim float64) suite.Scenario {
	run := func(b *suite.Bench) error {
		return realBatchesAlone(b, number, suite.Recording{Library: "Java", Codec: codec, BatchSize: batchSize}, aim)
	}
	return suite.Scenario{Number: number, Run: run, Uses: suite.UnpinnedBrokers, Limit: 3 * time.Minute}
}

// realBatchesAlone measures compressed batches of a real client on one broker, without TLS.
func realBatchesAlone(b *suite.Bench, number string, r suite.Recording, aim float64) error {
	name := fmt.Sprintf("%s batches of %s on one broker", clients.CodecName(r.Codec), r.Library)
	b.Logf("scenario %s: %s", number, name)
	recorder, recorded := b.Unpinned[0].Subject, b.NextTopic("recorded")
	if err := recorder.CreateTopic(recorded, 1); err != nil {
		return err
	}
	batches, err := b.RecordBatches(recorder, recorded, r)
	if err != nil {
		return err
	}
	l, err := clients.NewLoad(b.NextTopic("real"), clients.Shape{Recorded: batches, Batches: suite.RealBatchesTogether, Partitions: suite.RealBatchPartitions})
	if err != nil {
		return err
	}
	var all []*clients.Traffic
	for _, s := range b.Unpinned {
		if err := s.CreateTopic(l.Topic, suite.RealBatchPartitions); err != nil {
			return err
		}
		defer s.DeleteTopic(l.Topic) //nolint:errcheck // nothing depends on it
		t := &clients.Traffic{S: s.Subject, Window: clients.InFlight}
		defer t.Close()
		if err := t.Connect(suite.RealBatchProducers, clients.Route{Load: l, Dial: clients.Plainly(s.Addr)}); err != nil {
			return err
		}
		all = append(all, t)
	}
	rows, err := b.MeasureTraffic(all, suite.RealBatchRate, b.Warmup)
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("%s %s, %d requests/s", number, name, suite.RealBatchRate), "batch", rows, report.LatencyColumns...)
	b.Report.Note("%s", r.Describe(batches[0], suite.RealBatchPartitions))
	b.Report.RatioAim(name+" against Kafka", rows, "gregor", "kafka", (*stats.Series).CPUEach, aim)
	return nil
}
