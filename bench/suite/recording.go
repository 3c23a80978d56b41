package suite

import (
	"fmt"
	"io"
	"math/rand/v2"
	"strconv"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/protocol"
)

// DefaultBatchSize is the default of batch.size in Java.
const DefaultBatchSize = 16384

// Recording names the producer whose batches a scenario replays. A live producer would send larger requests to the slower broker, and
// would need most of the CPUs.
type Recording struct {
	Library   string
	Codec     protocol.Codec
	BatchSize int
}

// Describe is the report's text for a load that replays batches like this one.
func (r Recording) Describe(batch protocol.Batch, partitions int) string {
	return fmt.Sprintf("With `batch.size=%d`, %s put %d records of %d B of JSON into a batch of %.1f KB. %d idempotent producers replay such "+
		"batches to %d partitions with acks=all, %d in a request. There are no consumers.",
		r.BatchSize, r.Library, batch.Count(), clients.RealRecordBytes, float64(len(batch))/1e3, RealBatchProducers, partitions, RealBatchesTogether)
}

// RecordBatches has a client write to an empty topic with one partition, and returns the last full batches of the segment.
func (b *Bench) RecordBatches(s *brokers.Subject, topic string, r Recording) ([]protocol.Batch, error) {
	if err := machine.OnAnyCPU(func() error { return b.produceJSON(s.Addr, topic, r) }); err != nil {
		return nil, err
	}
	segment, err := s.OpenSegment(topic)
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
		if batch.Codec() == r.Codec {
			clear(batch[:8]) // a producer sends the base offset 0
			batches = append(batches, batch)
		}
	}
	if len(batches) == 0 {
		return nil, fmt.Errorf("%s wrote no %s batch", r.Library, clients.CodecName(r.Codec))
	}
	full := max(len(batches)-1, 1)
	return batches[max(full-clients.Distinct*RealBatchesTogether, 0):full], nil
}

func (b *Bench) produceJSON(addr, topic string, r Recording) (err error) {
	count := 15_000 // Java's batches reach their size only when it has learned the compression ratio, after about 160 batches
	var client harness.Client
	switch {
	case b.Tiny:
		count = 16
		client, err = harness.NewFranz(addr)
	case r.Library == "Java":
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
		records[i] = harness.Record{Topic: topic, Timestamp: -1, Value: clients.Payload(clients.RealRecordBytes, rng)}
	}
	conf := harness.Conf("compression.type", clients.CodecName(r.Codec), "batch.size", strconv.Itoa(r.BatchSize), "linger.ms", "1000")
	_, err = harness.Produce(client, b.Dir, records, conf)
	return err
}

// The load of scenarios 3.6 to 3.8 and 30.
const (
	RealBatchRate       = 250 // requests per second; at twice this rate, zstd saturates two slow CPUs
	RealBatchProducers  = 8
	RealBatchesTogether = 4 // in a request
	RealBatchPartitions = 8 // of each leader
)
