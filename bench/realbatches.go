package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/protocol"
)

// The load of scenario 30.
const (
	realBatchRate       = 250 // requests per second; at twice this rate, zstd saturates two slow CPUs
	realBatchProducers  = 8
	realBatchesTogether = 4 // in a request
	realBatchPartitions = 8 // of each leader
)

func realBatchesScenario(number, library string, codec protocol.Codec) scenario {
	run := func(b *bench) error { return b.realBatches(number, library, codec) }
	return scenario{number: number, run: run, uses: encryptedClusters, limit: 7 * time.Minute}
}

// realBatches measures compressed batches of a real client, with three replicas and TLS. The batches are recorded and
// replayed, because a live client sends larger requests to the slower broker, and would need most of the CPUs.
func (b *bench) realBatches(number, library string, codec protocol.Codec) error {
	name := fmt.Sprintf("%s batches of %s with three replicas and TLS", codecName(codec), library)
	b.logf("scenario %s: %s", number, name)
	batches, err := b.recordBatches(library, codec)
	if err != nil {
		return err
	}
	var all []*traffic
	topic, warmup := b.nextTopic("real"), 3*b.warmup/2
	for _, c := range b.clusters {
		if !c.warm {
			c.warm, warmup = true, 7*b.warmup // three new JVMs compile on two CPUs
		}
		t := &traffic{s: c.subject(), window: inFlight}
		defer t.s.deleteTopic(topic) //nolint:errcheck // nothing depends on it
		defer t.close()
		if err := t.replay(c, topic, batches); err != nil {
			return err
		}
		all = append(all, t)
	}
	rows, err := b.measureTraffic(all, realBatchRate, warmup)
	if err != nil {
		return err
	}
	b.report.costs(fmt.Sprintf("%s %s, %d requests/s", number, name, realBatchRate), "batch", rows, latencyColumns...)
	b.report.note("With `batch.size=16384`, %s put %d records of %d B of JSON into a batch of %.1f KB. %d idempotent producers replay such "+
		"batches to %d partitions with acks=all, %d in a request. Producers and replication use TLS 1.3. There are no consumers. "+
		"CPU time is that of all brokers.", library, batches[0].Count(), realRecordBytes, float64(len(batches[0]))/1e3,
		realBatchProducers, clusterNodes*realBatchPartitions, realBatchesTogether)
	b.report.ratioAim(name+" against Kafka", rows, "gregor", "kafka", (*series).cpuEach, 0.6)
	return nil
}

// replay creates a topic of which each node leads a third, and connects the producers over TLS.
func (t *traffic) replay(c *cluster, topic string, batches []protocol.Batch) error {
	var replicas [][]int32
	var routes []route
	for i, dial := range c.dialTLS {
		l, err := newLoad(topic, shape{recorded: batches, batches: realBatchesTogether, partitions: realBatchPartitions, firstPartition: len(replicas)})
		if err != nil {
			return err
		}
		routes = append(routes, route{l, dial})
		replicas = append(replicas, slices.Repeat(rotations[i:i+1], realBatchPartitions)...)
	}
	if err := c.createTopic(topic, replicas); err != nil {
		return err
	}
	return t.connect(realBatchProducers, routes...)
}

// recordBatches has a client write to gregor, and returns the last full batches of the segment.
func (b *bench) recordBatches(library string, codec protocol.Codec) ([]protocol.Batch, error) {
	s, topic := b.clusters[0].subject(), b.nextTopic("recorded")
	if err := b.clusters[0].createTopic(topic, rotations[:1]); err != nil {
		return nil, err
	}
	if err := onAnyCPU(func() error { return b.produceJSON(library, s.addr, topic, codec) }); err != nil {
		return nil, err
	}
	segment, err := s.openSegment(topic)
	if err != nil {
		return nil, err
	}
	defer segment.Close()
	var batches []protocol.Batch
	rest, err := io.ReadAll(segment)
	for err == nil && len(rest) > 0 {
		var batch protocol.Batch
		if batch, rest, err = protocol.NextBatch(rest); err == nil && batch.Codec() == codec {
			clear(batch[:8]) // a producer sends the base offset 0
			batches = append(batches, batch)
		}
	}
	if err != nil {
		return nil, err
	}
	if len(batches) == 0 {
		return nil, fmt.Errorf("%s wrote no %s batch", library, codecName(codec))
	}
	full := max(len(batches)-1, 1)
	return batches[max(full-distinct*realBatchesTogether, 0):full], nil
}

func (b *bench) produceJSON(library, addr, topic string, codec protocol.Codec) (err error) {
	count := 15_000 // Java's batches reach their size only when it has learned the compression ratio, after about 160 batches
	var client harness.Client
	switch {
	case b.tiny:
		count = 16
		client, err = harness.NewFranz(addr)
	case library == "Java":
		client, err = harness.Java(harness.KafkaVersion, addr)
	default:
		client, err = harness.Python(addr)
	}
	if err != nil {
		return err
	}
	defer client.Close()
	records, rng := make([]harness.Record, count), rand.New(rand.NewPCG(1, 2))
	for i := range records {
		records[i] = harness.Record{Topic: topic, Timestamp: -1, Value: payload(realRecordBytes, rng)}
	}
	_, err = harness.Produce(client, b.dir, records, harness.Conf("compression.type", codecName(codec), "batch.size", "16384", "linger.ms", "1000"))
	return err
}
