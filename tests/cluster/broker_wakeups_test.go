package cluster

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// The second partition's write takes a moment, so a fetch that woke after the first partition would leave without the others.
func TestOneFetchResponseCarriesARequestOfCompressedBatches(t *testing.T) {
	const partitions = 8
	value := make([]byte, 22_000) // as large as a compressed batch of the Java producer
	_, _ = rand.NewChaCha8([32]byte{}).Read(value)
	for _, codec := range []protocol.Codec{protocol.Zstd, protocol.LZ4, protocol.Snappy, protocol.Gzip} {
		clustertest.RunCase(t, codec.String(), clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
			c.CreateTopic("t", partitions, 1, "write.caching=true") // each new log would be synced by itself
			topic, broker := c.Image().Topic("t"), c.Client().Broker(1)
			c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
				if op.Kind == vfs.OpWrite && strings.Contains(op.Name, "t-1") && strings.HasSuffix(op.Name, ".log") {
					written := make(chan struct{})
					time.AfterFunc(time.Millisecond, func() { close(written) })
					return &vfs.Fault{Until: written}
				}
				return nil
			})
			produced := make(chan error, 1)
			time.AfterFunc(1234*time.Millisecond, func() { // when the fetch waits, and none of the broker's timers is due
				_, err := produceToAll(topic, codec, value).RequestWith(t.Context(), broker)
				produced <- err
			})
			fetch := fetchFromStart(topic)
			// A wait for the lock of the slow partition would stop the simulated clock.
			fetch.Topics[0].Partitions = slices.Delete(fetch.Topics[0].Partitions, 1, 2)
			resp, err := fetch.RequestWith(t.Context(), broker)
			if produceErr := <-produced; err != nil || produceErr != nil {
				t.Fatal(err, produceErr)
			}
			batches := 0
			for _, p := range resp.Topics[0].Partitions {
				if len(p.RecordBatches) > 0 {
					batches++
				}
			}
			if batches != partitions-1 {
				t.Errorf("the response has %d of %d batches", batches, partitions-1)
			}
		})
	}
}

// produceToAll is a request with one record for each partition.
func produceToAll(topic *metadata.Topic, codec protocol.Codec, value []byte) *kmsg.ProduceRequest {
	batch := protocol.AppendBatch(nil, protocol.BatchParams{Codec: codec, BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{Value: value}})
	t := kmsg.ProduceRequestTopic{Topic: topic.Name, TopicID: topic.ID}
	for p := range int32(len(topic.Partitions)) {
		t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: p, Records: batch})
	}
	return &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{t}}
}

// fetchFromStart is a consumer's request that waits for records in any partition.
func fetchFromStart(topic *metadata.Topic) *kmsg.FetchRequest {
	t := kmsg.FetchRequestTopic{Topic: topic.Name, TopicID: topic.ID}
	for n := range int32(len(topic.Partitions)) {
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.PartitionMaxBytes = n, 1<<20
		t.Partitions = append(t.Partitions, p)
	}
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxWaitMillis, req.Topics = 1, 10_000, []kmsg.FetchRequestTopic{t}
	return req
}
