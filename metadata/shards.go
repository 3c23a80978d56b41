package metadata

import (
	"strings"
	"unicode/utf16"
)

// shardsAsKafka in a cluster's record says that its coordinators' partitions are chosen as Apache Kafka does.
const shardsAsKafka = 1

// ShardOf is the partition of a coordinator's topic, which has n, that has a group or a transactional id: by the key's
// String.hashCode. Kafka takes the absolute value of that. Clusters of gregor take it without its sign bit, which is another
// partition for half of the keys, but for those that took over Kafka's topics.
func (i *Image) ShardOf(key string, n int32) int32 {
	return HashShard(key, n, i.cluster.record.Shards != shardsAsKafka)
}

// ShardIn is the partition of a coordinator's topic that has a key. In a topic that came from a source the
// key is where the source put it, but for groups of TrialPrefix: those have a partition of their own.
func (i *Image) ShardIn(t *Topic, key string) int32 {
	switch {
	case t.Shards == 0:
		return i.ShardOf(key, int32(len(t.Partitions)))
	case t.Name == OffsetsTopic && t.has(t.Shards) && strings.HasPrefix(key, TrialPrefix):
		return t.Shards
	}
	return HashShard(key, t.Shards, t.Unsigned)
}

// HashShard is the partition of a key among n: as Kafka chooses it, or if unsigned as gregor does.
func HashShard(key string, n int32, unsigned bool) int32 {
	return shardOfHash(KeyHash(key), n, unsigned)
}

// KeyHash is Java's String.hashCode.
func KeyHash(key string) (hash int32) {
	for _, r := range key {
		if utf16.RuneLen(r) == 2 {
			high, low := utf16.EncodeRune(r)
			hash, r = 31*hash+high, low
		}
		hash = 31*hash + r
	}
	return hash
}

func shardOfHash(hash, n int32, unsigned bool) int32 {
	if !unsigned && hash < 0 {
		hash = -hash // the least number stays what it is, and is 0 below as in Kafka
	}
	return (hash & 0x7fffffff) % n
}
