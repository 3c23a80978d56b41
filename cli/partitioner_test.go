package cli

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The partitions are those that librdkafka has chosen among 7. -1 stands for any partition.
func TestPartitionersAgreeWithLibrdkafka(t *testing.T) {
	keys := [][]byte{nil, {}, []byte("a"), []byte("ada"), []byte("bob@example.com"), []byte("42"), {0xff, 0}, []byte("customer-1000")}
	for name, want := range map[string][]int32{
		"":                  {-1, 2, 5, 0, 4, 3, 5, 5},
		"murmur2_random":    {-1, 2, 5, 0, 4, 3, 5, 5},
		"murmur2":           {2, 2, 5, 0, 4, 3, 5, 5},
		"consistent_random": {-1, -1, 4, 1, 2, 3, 0, 3},
		"consistent":        {0, 0, 4, 1, 2, 3, 0, 3},
		"fnv1a_random":      {-1, 2, 6, 3, 0, 5, 3, 2},
		"fnv1a":             {2, 2, 6, 3, 0, 5, 3, 2},
		"random":            {-1, -1, -1, -1, -1, -1, -1, -1},
	} {
		p, err := Properties{"partitioner": name}.Partitioner()
		if err != nil {
			t.Fatal(err)
		}
		var got []int32
		for _, key := range keys {
			partition, hashed := p.Of(key, 7)
			if chosen := (namedPartitioner{p}).ForTopic("t").Partition(&kgo.Record{Key: key}, 7); hashed && chosen != int(partition) || chosen < 0 || chosen >= 7 {
				t.Errorf("%s: the client writes %q to partition %d", name, key, chosen)
			}
			if !hashed {
				partition = -1
			}
			got = append(got, partition)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}
