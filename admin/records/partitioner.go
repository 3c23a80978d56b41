package records

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"slices"
)

// PartitionerNames names the values of librdkafka's property partitioner, for users.
const PartitionerNames = "murmur2_random (as in Java), consistent_random (librdkafka's default), fnv1a_random (as in Sarama), murmur2, consistent, fnv1a or random"

// Partitioner chooses partitions as the partitioner of librdkafka with the same name does.
type Partitioner struct {
	Name string
	hash func(key []byte) uint32
	// hashes is false for the keys whose records are spread over the partitions.
	hashes func(key []byte) bool
}

// The default partitioners of the client libraries.
var (
	Java       = &Partitioner{"murmur2_random", murmur2, isNotNull}
	librdkafka = &Partitioner{"consistent_random", crc32.ChecksumIEEE, func(key []byte) bool { return len(key) > 0 }}
	sarama     = &Partitioner{"fnv1a_random", fnv1a, isNotNull}
)

// defaultPartitioners are those that a topic's keys are compared with, the most common first.
func defaultPartitioners() []*Partitioner { return []*Partitioner{Java, librdkafka, sarama} }

func isNotNull(key []byte) bool { return key != nil }

// PartitionerNamed takes one of PartitionerNames.
func PartitionerNamed(name string) (*Partitioner, error) {
	always := func([]byte) bool { return true }
	all := append(defaultPartitioners(),
		&Partitioner{"murmur2", murmur2, always}, &Partitioner{"consistent", crc32.ChecksumIEEE, always}, &Partitioner{"fnv1a", fnv1a, always},
		&Partitioner{"random", nil, func([]byte) bool { return false }})
	if i := slices.IndexFunc(all, func(p *Partitioner) bool { return p.Name == name }); i >= 0 {
		return all[i], nil
	}
	return nil, fmt.Errorf("there is no partitioner %q; choose %s", name, PartitionerNames)
}

// Hashes reports whether a key decides its partition.
func (p *Partitioner) Hashes(key []byte) bool { return p.hashes(key) }

// Of returns the partition of a key, and false if the key does not decide the partition.
func (p *Partitioner) Of(key []byte, partitions int32) (int32, bool) {
	if !p.hashes(key) {
		return 0, false
	}
	return int32(p.hash(key) % uint32(partitions)), true
}

// puts reports whether the hash of a key selects a given one of some partitions.
func (p *Partitioner) puts(key []byte, partition, partitions int32) bool {
	hashed, ok := p.Of(key, partitions)
	return ok && hashed == partition
}

// murmur2 drops the sign bit, as Java's producer does.
func murmur2(key []byte) uint32 {
	const seed, m, r = 0x9747b28c, 0x5bd1e995, 24
	h := uint32(seed) ^ uint32(len(key))
	for ; len(key) >= 4; key = key[4:] {
		k := binary.LittleEndian.Uint32(key) * m
		k ^= k >> r
		h = h*m ^ k*m
	}
	if len(key) > 0 {
		for i, c := range key {
			h ^= uint32(c) << (8 * i)
		}
		h *= m
	}
	h ^= h >> 13
	h *= m
	return (h ^ h>>15) & 0x7fffffff
}

// fnv1a takes the absolute value of a signed hash, as librdkafka does for Sarama's sake.
func fnv1a(key []byte) uint32 {
	h := fnv.New32a()
	_, _ = h.Write(key) // a hash never fails
	signed := int64(int32(h.Sum32()))
	return uint32(max(signed, -signed))
}
