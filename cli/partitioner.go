package cli

import (
	"cmp"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/records"
)

// Partitioner is that of librdkafka's property partitioner. The default is that of Java's producer.
func (p Properties) Partitioner() (*records.Partitioner, error) {
	if p.usesRoundRobin() {
		return records.PartitionerNamed("random")
	}
	return records.PartitionerNamed(cmp.Or(p["partitioner"], records.Java.Name))
}

// NamesPartitioner reports whether the user has chosen the partitioner.
func (p Properties) NamesPartitioner() bool { return p["partitioner"] != "" || p.usesRoundRobin() }

func (p Properties) usesRoundRobin() bool {
	return p["partitioner"] == "" && strings.HasSuffix(p["partitioner.class"], "RoundRobinPartitioner")
}

// namedPartitioner lets the client use a partitioner of librdkafka.
type namedPartitioner struct{ *records.Partitioner }

// ForTopic implements kgo.Partitioner.
func (p namedPartitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return topicPartitioner{p.Partitioner, kgo.StickyPartitioner().ForTopic(topic)}
}

type topicPartitioner struct {
	*records.Partitioner
	spread kgo.TopicPartitioner
}

func (t topicPartitioner) RequiresConsistency(r *kgo.Record) bool { return t.Hashes(r.Key) }

func (t topicPartitioner) OnNewBatch() { t.spread.(kgo.TopicPartitionerOnNewBatch).OnNewBatch() }

func (t topicPartitioner) Partition(r *kgo.Record, partitions int) int {
	if hashed, ok := t.Of(r.Key, int32(partitions)); ok {
		return int(hashed)
	}
	return t.spread.Partition(r, partitions)
}

// HashKeysWith replaces only the hash of the client's default partitioner, which also avoids slow brokers. The hash may be chosen later,
// until the first record with a key is sent.
func HashKeysWith(chosen func() *records.Partitioner) kgo.Opt {
	const stickyBytes = 64 << 10 // the client's default
	return kgo.RecordPartitioner(kgo.UniformBytesPartitioner(stickyBytes, true, true, func(key []byte, partitions int) int {
		hashed, _ := chosen().Of(key, int32(partitions)) // any partition will do for an empty key that is not hashed
		return int(hashed)
	}))
}
