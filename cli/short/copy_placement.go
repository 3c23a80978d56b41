package short

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

// placement chooses the partitions of a copy, so that a key goes where its other records are, and where its producers will write.
// Libraries hash keys differently, so it finds the hash from the records of both topics.
type placement struct {
	source, target *copyEnd
	keep           bool
	// name is that of the partitioner which the user has chosen, and chosen is that partitioner.
	name   string
	chosen cli.Partitioner

	// inTarget and inSource are nil until a record has a key. found is nil until a key needs a hash.
	inTarget, inSource *keySample
	found              *namedPartitioner
	// keepsKeys says that a key whose bytes stay the same belongs in the partition with the same number.
	keepsKeys bool
}

func (p *placement) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&p.keep, "keep-partitions", false, "write each record to the partition with the same number")
	cmd.Flags().StringVar(&p.name, "partitioner", "", "hash the keys with this partitioner, and not as the topics' records show: "+cli.Partitioners)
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
		partitioner = found.Partitioner
	}
	if hashed, ok := partitioner.Of(key, p.target.partitions); ok {
		return hashed, nil
	}
	return kept, nil
}

// find returns nil if the record keeps its partition.
func (p *placement) find(ctx context.Context, from *kgo.Record, keyChanges bool) (*namedPartitioner, error) {
	if p.inTarget == nil {
		if err := p.sample(ctx); err != nil {
			return nil, fmt.Errorf("%w\n%s", err, placementHint)
		}
	}
	if from.Partition >= p.source.partitions {
		return nil, fmt.Errorf("%s %w", p.source.topic, errGrown)
	}
	// If no hash explains the source, no hash is better for a key with a new id.
	if p.keepsKeys && (!keyChanges || len(p.inSource.partitioners) == 0) {
		return nil, nil
	}
	if len(p.inTarget.partitioners) == 0 {
		return nil, fmt.Errorf("no known partitioner explains the partitions of the latest keys in %s, so it is unknown where this key belongs\n%s",
			p.target.topic, placementHint)
	}
	// The sample has only the latest keys, and older ones may be from before the source got more partitions.
	if p.inSource.compare(from); len(p.inSource.partitioners) == 0 {
		return nil, fmt.Errorf("no single partitioner explains the partitions of the keys in %s, so a key may be in several, "+
			"and could end with an older value in the copy\n%s", p.source.topic, placementHint)
	}
	if p.found == nil {
		return p.choose(from, keyChanges)
	}
	return p.found, nil
}

// choose takes the target's partitioner, or among several the one that also explains the source. It returns nil as long as all of them
// leave the record in its partition.
func (p *placement) choose(from *kgo.Record, keyChanges bool) (*namedPartitioner, error) {
	candidates := p.common()
	if len(candidates) > 1 && !keyChanges && p.source.partitions == p.target.partitions {
		p.inTarget.compare(from)
		return nil, nil
	}
	if len(candidates) == 0 {
		candidates = p.inTarget.partitioners
	}
	if p.target.partitions > 1 {
		if len(candidates) > 1 {
			return nil, fmt.Errorf("several partitioners fit the keys of both topics, so it is unknown where this key belongs in %s\n"+
				"Add the --partitioner of the target's producers: murmur2_random for Java, consistent_random for librdkafka, fnv1a_random for Sarama",
				p.target.topic)
		}
		fmt.Fprintf(p.target.flags.session.Err, "the keys are placed by the partitioner %s\n", candidates[0].name)
	}
	p.found = &candidates[0]
	return p.found, nil
}

const placementHint = "Add --keep-partitions, or the --partitioner of the target's producers"

func (p *placement) sample(ctx context.Context) (err error) {
	if p.inSource, err = sampleKeys(ctx, p.source); err != nil {
		return err
	}
	if p.inTarget, err = sampleKeys(ctx, p.target); err != nil {
		return err
	}
	areBothUnknown := len(p.inSource.partitioners)+len(p.inTarget.partitioners) == 0
	p.keepsKeys = p.source.partitions == p.target.partitions && (!p.inTarget.hasKeys || areBothUnknown)
	return nil
}

// common returns the target's partitioners that also explain the source.
func (p *placement) common() []namedPartitioner {
	return slices.DeleteFunc(slices.Clone(p.inTarget.partitioners), func(ofTarget namedPartitioner) bool {
		return !slices.ContainsFunc(p.inSource.partitioners, func(ofSource namedPartitioner) bool { return ofSource.name == ofTarget.name })
	})
}
