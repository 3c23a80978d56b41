package cli

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// Partitioners names the values of librdkafka's property partitioner, for users.
const Partitioners = "murmur2_random (as in Java), consistent_random (librdkafka's default), fnv1a_random (as in Sarama), murmur2, consistent, fnv1a or random"

// Partitioner chooses partitions as the partitioner of librdkafka with the same name does.
type Partitioner struct {
	hash kgo.PartitionerHasher
	// hashes is false for the keys whose records are spread over the partitions.
	hashes func(key []byte) bool
}

// Partitioner is that of the property partitioner. The default is that of Java's producer.
func (p Properties) Partitioner() (Partitioner, error) {
	always := func([]byte) bool { return true }
	notNull := func(key []byte) bool { return key != nil }
	byName := map[string]Partitioner{
		"murmur2": {hashMurmur2, always}, "murmur2_random": {hashMurmur2, notNull},
		"fnv1a": {hashFNV1a, always}, "fnv1a_random": {hashFNV1a, notNull},
		"consistent": {hashCRC32, always}, "consistent_random": {hashCRC32, func(key []byte) bool { return len(key) > 0 }},
		"random": {nil, func([]byte) bool { return false }},
	}
	name := cmp.Or(p["partitioner"], "murmur2_random")
	if p.usesRoundRobin() {
		name = "random"
	}
	chosen, ok := byName[name]
	if !ok {
		return chosen, fmt.Errorf("there is no partitioner %q; choose %s", name, Partitioners)
	}
	return chosen, nil
}

func (p Properties) usesRoundRobin() bool {
	return p["partitioner"] == "" && strings.HasSuffix(p["partitioner.class"], "RoundRobinPartitioner")
}

// Of returns the partition of a key, and false if the key does not decide the partition.
func (p Partitioner) Of(key []byte, partitions int32) (int32, bool) {
	if !p.hashes(key) {
		return 0, false
	}
	return int32(p.hash(key, int(partitions))), true
}

// ForTopic implements kgo.Partitioner.
func (p Partitioner) ForTopic(topic string) kgo.TopicPartitioner {
	return topicPartitioner{p, kgo.StickyPartitioner().ForTopic(topic)}
}

type topicPartitioner struct {
	Partitioner
	spread kgo.TopicPartitioner
}

func (t topicPartitioner) RequiresConsistency(r *kgo.Record) bool { return t.hashes(r.Key) }

func (t topicPartitioner) OnNewBatch() { t.spread.(kgo.TopicPartitionerOnNewBatch).OnNewBatch() }

func (t topicPartitioner) Partition(r *kgo.Record, partitions int) int {
	if t.hashes(r.Key) {
		return t.hash(r.Key, partitions)
	}
	return t.spread.Partition(r, partitions)
}

// javaPartitioner is franz-go's only way to its murmur2. It has no state for records with a key.
var javaPartitioner = kgo.StickyKeyPartitioner(nil).ForTopic("")

func hashMurmur2(key []byte, partitions int) int {
	if key == nil {
		key = []byte{}
	}
	return javaPartitioner.Partition(&kgo.Record{Key: key}, partitions)
}

func hashCRC32(key []byte, partitions int) int {
	return int(crc32.ChecksumIEEE(key) % uint32(partitions))
}

// hashFNV1a takes the absolute value of a signed hash, as librdkafka does for Sarama's sake.
func hashFNV1a(key []byte, partitions int) int {
	h := fnv.New32a()
	_, _ = h.Write(key) // a hash never fails
	signed := int64(int32(h.Sum32()))
	return int(max(signed, -signed) % int64(partitions))
}
