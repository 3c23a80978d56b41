package short

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

// keySample is a sink that compares the latest keys of a topic with the partitioners.
type keySample struct {
	partitions int32
	hasKeys    bool
	// partitioners are those that agree with all keys, the most common first.
	partitioners []namedPartitioner
}

type namedPartitioner struct {
	cli.Partitioner
	name string
}

// The sample is enough to tell the hashes apart, and has all keys of a small topic.
const sampledPartitions, sampledOffsets = 16, "-100"

func sampleKeys(ctx context.Context, e *copyEnd) (*keySample, error) {
	s := &keySample{partitions: e.partitions}
	for _, name := range []string{"murmur2_random", "consistent_random", "fnv1a_random"} {
		partitioner, _ := cli.Properties{"partitioner": name}.Partitioner() // the name is known
		s.partitioners = append(s.partitioners, namedPartitioner{partitioner, name})
	}
	if e.isNew || e.partitions == 1 {
		return s, nil
	}
	if err := s.read(ctx, e); err != nil {
		return nil, fmt.Errorf("the partitioner of %s is unknown, because its keys cannot be read: %w", e.topic, cli.Refused(err))
	}
	return s, nil
}

func (s *keySample) read(ctx context.Context, e *copyEnd) error {
	admin, err := e.connect(ctx)
	if err != nil {
		return err
	}
	defer admin.Wire().Close()
	tail := &reading{flags: e.flags, sink: s, from: sampledOffsets, most: -1, withWaiting: true}
	selected, err := tail.selection()
	if err != nil {
		return err
	}
	starts, ends, err := tail.findOffsets(ctx, admin, selected, []string{e.topic}, cli.Latest)
	if err := cmp.Or(err, admin.Incomplete()); err != nil {
		return err
	}
	sampled := 0
	for _, tp := range slices.SortedFunc(maps.Keys(starts), cli.TopicPartition.Compare) {
		if starts[tp] < ends[tp] {
			sampled++
		}
		if sampled > sampledPartitions {
			ends[tp] = starts[tp]
		}
	}
	props := maps.Clone(e.props)
	maps.Copy(props, cli.Properties{"group.id": "", "isolation.level": "read_uncommitted", "auto.offset.reset": "earliest"})
	return tail.between(ctx, props, starts, ends)
}

// compare drops the partitioners that would have put a record elsewhere.
func (s *keySample) compare(r *kgo.Record) {
	if len(r.Key) == 0 || s.partitions == 1 {
		return
	}
	s.hasKeys = true
	s.partitioners = slices.DeleteFunc(s.partitioners, func(p namedPartitioner) bool {
		hashed, _ := p.Of(r.Key, s.partitions)
		return hashed != r.Partition
	})
}

func (s *keySample) take(_ context.Context, r *kgo.Record) error {
	s.compare(r)
	return nil
}

func (*keySample) flush(context.Context, []*kgo.Record) ([]*kgo.Record, error) { return nil, nil }
