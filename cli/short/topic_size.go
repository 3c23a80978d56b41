package short

import (
	"context"
	"maps"
	"sync"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// logSizes has the bytes of partitions on their leaders' disks, as the console shows them.
type logSizes map[cli.TopicPartition]int64

// sizesOf leaves out what the leaders do not tell. That is no error, because a user who may describe topics need not have Describe on
// the cluster. It does not wait again for a leader that has not responded with its ends.
func sizesOf(ctx context.Context, admin *cli.Admin, topics []kadm.TopicDetail, ends cli.Offsets) logSizes {
	byLeader := map[int32]map[string][]int32{}
	for _, t := range topics {
		for id, p := range t.Partitions {
			if p.Leader < 0 || ends.IsUnknown(cli.TopicPartition{Topic: t.Topic, Partition: id}) {
				continue
			}
			if byLeader[p.Leader] == nil {
				byLeader[p.Leader] = map[string][]int32{}
			}
			byLeader[p.Leader][t.Topic] = append(byLeader[p.Leader][t.Topic], id)
		}
	}
	sizes := logSizes{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for leader, partitions := range byLeader {
		asking.Go(func() {
			found, _ := requests.LogSizes(ctx, admin.Broker(leader), partitions)
			mu.Lock()
			defer mu.Unlock()
			maps.Copy(sizes, found)
		})
	}
	asking.Wait()
	return sizes
}

// sum is nil unless the sizes of all these partitions are known.
func (s logSizes) sum(topic string, partitions ...int32) *int64 {
	var total int64
	for _, id := range partitions {
		size, ok := s[cli.TopicPartition{Topic: topic, Partition: id}]
		if !ok {
			return nil
		}
		total += size
	}
	return &total
}

// sizeCell is a number of bytes with a unit.
type sizeCell struct{ bytes *int64 }

func (c sizeCell) String() string {
	if c.bytes == nil {
		return "?"
	}
	return text.Size(*c.bytes)
}
