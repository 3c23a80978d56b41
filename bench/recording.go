package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"

	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/protocol"
)

// defaultBatchSize is the default of batch.size in Java.
const defaultBatchSize = 16384

// recording names the producer whose batches a scenario replays. A live producer would send larger requests to the slower broker, and
// would need most of the CPUs.
type recording struct {
	library   string
	codec     protocol.Codec
	batchSize int
}

// describe is the report's text for a load that replays batches like this one.
func (r recording) describe(batch protocol.Batch, partitions int) string {
	return fmt.Sprintf("With `batch.size=%d`, %s put %d records of %d B of JSON into a batch of %.1f KB. %d idempotent producers replay such "+
		"batches to %d partitions with acks=all, %d in a request. There are no consumers.",
		r.batchSize, r.library, batch.Count(), realRecordBytes, float64(len(batch))/1e3, realBatchProducers, partitions, realBatchesTogether)
}

// recordBatches has a client write to an empty topic with one partition, and returns the last full batches of the segment.
func (b *bench) recordBatches(s *subject, topic string, r recording) ([]protocol.Batch, error) {
	if err := onAnyCPU(func() error { return b.produceJSON(s.addr, topic, r) }); err != nil {
		return nil, err
	}
	segment, err := s.openSegment(topic)
	if err != nil {
		return nil, err
	}
	defer segment.Close()
	var batches []protocol.Batch
	content, err := io.ReadAll(segment)
	if err != nil {
		return nil, err
	}
	for batch, err := range protocol.BatchesOrError(content) {
		if err != nil {
			return nil, err
		}
		if batch.Codec() == r.codec {
			clear(batch[:8]) // a producer sends the base offset 0
			batches = append(batches, batch)
		}
	}
	if len(batches) == 0 {
		return nil, fmt.Errorf("%s wrote no %s batch", r.library, codecName(r.codec))
	}
	full := max(len(batches)-1, 1)
	return batches[max(full-distinct*realBatchesTogether, 0):full], nil
}

func (b *bench) produceJSON(addr, topic string, r recording) (err error) {
	count := 15_000 // Java's batches reach their size only when it has learned the compression ratio, after about 160 batches
	var client harness.Client
	switch {
	case b.tiny:
		count = 16
		client, err = harness.NewFranz(addr)
	case r.library == "Java":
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
	conf := harness.Conf("compression.type", codecName(r.codec), "batch.size", strconv.Itoa(r.batchSize), "linger.ms", "1000")
	_, err = harness.Produce(client, b.dir, records, conf)
	return err
}
