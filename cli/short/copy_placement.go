package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
)

// placement chooses the partitions of a copy, by the options or else by the keys of both topics.
type placement struct {
	source, target *copyEnd
	keep           bool
	// name is that of the partitioner which the user has chosen, and chosen is that partitioner.
	name   string
	chosen *records.Partitioner

	// inferred is nil until a record has a key. told says that the user knows its partitioner.
	inferred *records.CopyPlacement
	told     bool
	// hasFailed says that inferred could not place a key.
	hasFailed bool
}

func (p *placement) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.keep, "keep-partitions", false, "write each record to the partition with the same number")
	cmd.Flags().StringVar(&p.name, "partitioner", "", "hash the keys with this partitioner, and not as the topics' records show: "+records.PartitionerNames)
	cmd.MarkFlagsMutuallyExclusive("keep-partitions", "partitioner")
}

func (p *placement) prepare(source, target *copyEnd) (err error) {
	p.source, p.target, p.name = source, target, cmp.Or(p.name, target.props["partitioner"])
	p.chosen, err = cli.Properties{"partitioner": p.name}.Partitioner()
	return err
}

func (p *placement) checkKept(partitions iter.Seq[cli.TopicPartition]) error {
	for _, tp := range slices.SortedFunc(partitions, cli.TopicPartition.Compare) {
		if p.keep && tp.Partition >= p.target.partitions {
			return fmt.Errorf("--keep-partitions: %s has no partition %d", p.target.topic, tp.Partition)
		}
	}
	return nil
}

// of takes the key that a record has in the target. The records of a partition that have no key stay together, and so in order.
func (p *placement) of(ctx context.Context, from *kgo.Record, key []byte) (int32, error) {
	partitioner, kept := p.chosen, from.Partition%p.target.partitions
	switch {
	case p.keep:
		return from.Partition, nil
	case p.name != "":
	case key == nil:
		return kept, nil
	default:
		found, err := p.find(ctx, from, string(key) != string(from.Key))
		if found == nil {
			return kept, err
		}
		partitioner = found
	}
	if hashed, ok := partitioner.Of(key, p.target.partitions); ok {
		return hashed, nil
	}
	return kept, nil
}

// find returns nil if the record keeps its partition.
func (p *placement) find(ctx context.Context, from *kgo.Record, keyChanges bool) (*records.Partitioner, error) {
	if p.inferred == nil {
		if err := p.sample(ctx); err != nil {
			return nil, fmt.Errorf("%w\n%s", err, placementHint)
		}
	}
	if from.Partition >= p.source.partitions {
		return nil, fmt.Errorf("%s %w", p.source.topic, errGrown)
	}
	found, err := p.inferred.Partitioner(from.Key, from.Partition, keyChanges)
	if err != nil {
		p.hasFailed = true
		return nil, p.explain(err)
	}
	if found != nil && !p.told && p.target.partitions > 1 {
		p.told = true
		p.target.flags.tellPartitioner(found)
	}
	return found, nil
}

// option returns what makes another run place the keys as this one has. It would decide anew, now that the target has keys.
func (p *placement) option() string {
	if p.inferred == nil || p.hasFailed { // the user has chosen, or has to choose
		return ""
	}
	switch found, keeps := p.inferred.Decision(); {
	case keeps:
		return " --keep-partitions"
	case found != nil && p.target.partitions > 1:
		return " --partitioner " + found.Name
	}
	return ""
}

const placementHint = "Add --keep-partitions, or the --partitioner of the target's producers"

func (p *placement) explain(err error) error {
	switch {
	case errors.Is(err, records.ErrSourceIsMixed):
		return fmt.Errorf("%s: %w, so a key may be in several, and could end with an older value in the copy\n%s", p.source.topic, err, placementHint)
	case errors.Is(err, records.ErrSeveralHashesFit):
		return fmt.Errorf("%w, so it is unknown where this key belongs in %s\n"+
			"Add the --partitioner of the target's producers: murmur2_random for Java, consistent_random for librdkafka, fnv1a_random for Sarama",
			err, p.target.topic)
	}
	return fmt.Errorf("%s: %w, so it is unknown where this key belongs\n%s", p.target.topic, err, placementHint)
}

func (p *placement) sample(ctx context.Context) error {
	inSource, err := p.source.sampleKeys(ctx)
	if err != nil {
		return err
	}
	inTarget, err := p.target.sampleKeys(ctx)
	if err == nil {
		p.inferred = records.NewCopyPlacement(inSource, inTarget)
	}
	return err
}

func (e *copyEnd) sampleKeys(ctx context.Context) (*records.KeySample, error) {
	if e.isNew || e.partitions == 1 {
		return records.SampleOfNewTopic(e.partitions), nil
	}
	sample, err := e.flags.sampleKeys(ctx, e.props, e.topic)
	if err != nil {
		return nil, fmt.Errorf("the partitioner of %s is unknown, because its keys cannot be read: %w", e.topic, err)
	}
	return sample, nil
}
