package clients

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/compat-tests/harness"
	"github.com/gregor-broker/gregor/protocol"
)

// SyncTopic writes a topic's files to the disk, so that the kernel does not do that during a measurement.
func SyncTopic(s *brokers.Subject, f Filled) error {
	files, err := s.LogFiles(f.Topic, f.Partitions)
	for _, path := range files {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			return err
		}
	}
	return err
}

// ProduceKeys writes one batch with the records from..to-1, whose keys repeat after keys records.
func (c *RawConn) ProduceKeys(topic string, from, to, keys int, timestamp time.Time) error {
	records, value := make([]protocol.Record, to-from), make([]byte, 20)
	for i := range records {
		key := binary.BigEndian.AppendUint64([]byte("customer"), uint64((from+i)%keys))
		records[i] = protocol.Record{OffsetDelta: int32(i), Key: key, Value: value}
	}
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: timestamp.UnixMilli(), LeaderEpoch: -1}, records)
	req := kmsg.NewPtrProduceRequest()
	req.Version, req.Acks, req.TimeoutMillis = 12, -1, 30_000
	req.Topics = []kmsg.ProduceRequestTopic{{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}}
	resp, err := c.Ask(req)
	if err != nil {
		return err
	}
	return brokers.Failed("Produce", resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

func FetchAll(s *brokers.Subject, l *Load, end int64, partitionMax, consumers int) (int64, error) {
	var mu sync.Mutex
	var total int64
	err := machine.Parallel(consumers, func() error {
		c, err := NewConsumer(s, l, end, partitionMax)
		if err != nil {
			return err
		}
		defer c.C.Close()
		err = c.Run()
		mu.Lock()
		defer mu.Unlock()
		total += c.Bytes
		return err
	})
	return total, err
}

// Fill creates the load's topic and produces n requests to it.
func Fill(s *brokers.Subject, l *Load, n int) error {
	if err := s.CreateTopic(l.Topic, int32(l.Partitions)); err != nil {
		return err
	}
	return Produce(s, l, n)
}

func Produce(s *brokers.Subject, l *Load, n int) error {
	p, err := NewProducer(s, l)
	if err != nil {
		return err
	}
	defer p.C.Close()
	return p.Run(n)
}

// The timestamps of ListOffsets that tell where a tiered partition's records are.
const (
	EarliestLocal = -4
	LatestTiered  = -5
)

// Filled is a topic with the same number of records in each partition.
type Filled struct {
	*Load
	End   int64
	Bytes int64
}

// FillTopic creates a topic with about size bytes. The requests must take turns evenly over the shape's partitions.
func FillTopic(s *brokers.Subject, topic string, sh Shape, size int64) (Filled, error) {
	sh.Requests = sh.Partitions / sh.Batches
	l, err := NewLoad(topic, sh)
	if err != nil {
		return Filled{}, err
	}
	rounds := max(size/int64(sh.Partitions*l.BatchBytes), 1)
	f := Filled{l, rounds * int64(sh.Records), rounds * int64(sh.Partitions*l.BatchBytes)}
	return f, Fill(s, l, int(rounds)*sh.Requests)
}

// AwaitOffset returns when ListOffsets has a result of at least want for all partitions of a topic.
func AwaitOffset(s *brokers.Subject, topic string, partitions int, timestamp, want int64) error {
	t := kmsg.ListOffsetsRequestTopic{Topic: topic}
	for i := range partitions {
		t.Partitions = append(t.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: int32(i), CurrentLeaderEpoch: -1, Timestamp: timestamp})
	}
	return machine.Await(fmt.Sprintf("the offset %d of %s to reach %d", timestamp, topic, want), func() (bool, error) {
		resp, err := s.Do(&kmsg.ListOffsetsRequest{Version: 9, ReplicaID: -1, Topics: []kmsg.ListOffsetsRequestTopic{t}})
		if err != nil {
			return false, err
		}
		reached := map[int32]bool{}
		for _, p := range resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions {
			reached[p.Partition] = p.ErrorCode == 0 && p.Offset >= want
		}
		// The next request asks only for the partitions that are left.
		t.Partitions = slices.DeleteFunc(t.Partitions, func(p kmsg.ListOffsetsRequestTopicPartition) bool { return reached[p.Partition] })
		return len(t.Partitions) == 0, nil
	})
}

// FetchOnce reports whether the response had records. A response is empty while its records are on their way from the bucket.
func (c *Consumer) FetchOnce() (bool, error) {
	err := c.Fetch()
	if errors.Is(err, ErrNoBatch) {
		return false, nil
	}
	return err == nil, err
}

// ReadAll reads a topic with the benchmark's own consumer, which asks for 1 MiB of each partition like the Java consumer.
func ReadAll(s *brokers.Subject, f Filled) error {
	c, err := NewConsumer(s, f.Load, f.End, machine.Megabyte)
	if err != nil {
		return err
	}
	defer c.C.Close()
	for err == nil && !c.done() {
		_, err = c.FetchOnce()
	}
	return err
}

// ReadAllInSession reads a topic with franz-go, which uses a fetch session.
func ReadAllInSession(s *brokers.Subject, f Filled) error {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.ConsumeTopics(f.Topic), kgo.FetchMaxWait(500*time.Millisecond))
	if err != nil {
		return err
	}
	defer cl.Close()
	for left := f.End * int64(f.Partitions); left > 0; {
		fetches := cl.PollFetches(context.Background())
		if err := fetches.Err(); err != nil {
			return err
		}
		left -= int64(fetches.NumRecords())
	}
	return nil
}

// ProduceToEach writes one record of 1 KB to each partition of some topics, whichever broker leads it.
func ProduceToEach(addr string, topics []string, partitions int) error {
	var records []*kgo.Record
	value := make([]byte, 1024)
	for _, topic := range topics {
		for i := range partitions {
			records = append(records, &kgo.Record{Topic: topic, Partition: int32(i), Value: value})
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), brokers.ManyLimit)
	defer cancel()
	return harness.At(addr).With(kgo.ProducerBatchCompression(kgo.NoCompression())).Produce(ctx, records...)
}
