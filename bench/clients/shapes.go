package clients

import (
	"fmt"

	"github.com/gregor-broker/gregor/protocol"
)

// BacklogShape has enough partitions to fill a follower's fetch response of 10 MiB.
var BacklogShape = Shape{Records: 63, ValueBytes: 1024, Batches: 12, Partitions: 12, Requests: 1}

const (
	// SteadyRate is the records per second of the producer whose latency is measured.
	SteadyRate = 1000
	// BesideRate is the bytes per second of the work beside that producer.
	BesideRate = 100_000_000
)

var oneSmallRecord = Shape{Records: 1, ValueBytes: 100, Batches: 1, Partitions: 1}

func CodecName(c protocol.Codec) string {
	return []string{"none", "gzip", "snappy", "lz4", "zstd"}[c]
}

// BulkShapes are scenario 1: one large batch in a request, and what a Java
// producer with batch.size=65536 sends.
var BulkShapes = []struct {
	Name string
	Shape
}{
	{"1 MiB requests, one batch each", Shape{Records: 1000, ValueBytes: 1024, Batches: 1, Partitions: 6}},
	{"384 KiB requests, a batch of 64 KiB for each of 6 partitions", Shape{Records: 63, ValueBytes: 1024, Batches: 6, Partitions: 6}},
}

var ShareShape = Shape{Records: 16, ValueBytes: 1000, Batches: 1, Partitions: 1}

// The load of many services that each write a little: scenarios 17, 18 and 21.
const (
	SmallProducers  = 24
	SmallPartitions = 99
	SmallRate       = 300 // requests per second in scenario 17; on two slow CPUs, Kafka does not sustain 500
)

var SmallShape = Shape{Records: 2, ValueBytes: 1000, Batches: 4}

var SmallLoadText = fmt.Sprintf("%d idempotent producers write to %d partitions with acks=all. A request has %d batches of %d records of %d B. "+
	"A group of %d consumers reads the records as they arrive.",
	SmallProducers, SmallPartitions, SmallShape.Batches, SmallShape.Records, SmallShape.ValueBytes, TailMembers)

// SmallLoad is requests that go round the partitions from first on.
func SmallLoad(topic string, first, partitions int) (*Load, error) {
	sh := SmallShape
	sh.FirstPartition, sh.Partitions, sh.Requests = first, partitions, partitions
	return NewLoad(topic, sh)
}
