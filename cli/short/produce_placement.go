package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/delayed"
)

// keyPlacement is how the keys of produce decide their partitions.
type keyPlacement struct {
	props cli.Properties
	// partitioner is read by the client. It stays the same once isChosen is set.
	partitioner atomic.Pointer[records.Partitioner]
	isChosen    bool
	// inferred is what the topic's keys have shown, if they were read.
	inferred records.WritePlacement
	// partitions is how many the topic has, or 0 until that matters.
	partitions int32
	// moved counts the records of another topic whose keys get another partition.
	moved atomic.Int64
}

func (k *keyPlacement) prepare(props cli.Properties) error {
	partitioner, err := props.Partitioner()
	k.partitioner.Store(partitioner)
	k.props, k.isChosen = props, props.NamesPartitioner()
	return err
}

// choosePartitioner takes the hash that fits the topic's newest keys. imported is nil unless the input names partitions.
func (p *producer) choosePartitioner(ctx context.Context, to *delivery, imported func() *records.ImportSample) error {
	k := &p.placement
	if k.isChosen || to.producer == nil {
		return nil
	}
	k.isChosen = true
	if !to.producer.MayRead(ctx) {
		return nil
	}
	if partitions, err := p.countPartitions(ctx, to); partitions == 1 || err != nil {
		return err
	}
	sample, unread := p.sampleKeys(ctx, k.props, p.topic)
	if errors.Is(unread, kerr.TopicAuthorizationFailed) {
		return nil
	}
	settings := to.producer.Settings(ctx)
	inferred, err := sample.ForWrite(settings.IsCompacted(), imported)
	if err != nil {
		return errors.Join(p.explainUnplaced(err), unread)
	}
	if doubt := sample.Doubt(); doubt != nil && len(settings) == 0 {
		fmt.Fprintf(p.session.Err, "warning: %s may be compacted, and %v, so keys are hashed as in Java; --partitioner chooses the hash\n", p.topic, doubt)
	}
	k.inferred = inferred
	if k.partitioner.Store(inferred.Partitioner); inferred.Name != records.Java.Name {
		p.tellPartitioner(inferred.Partitioner)
	}
	return nil
}

// checkKey rejects a key that could miss its old value.
func (p *producer) checkKey(key []byte) error {
	if err := p.placement.inferred.Check(key); err != nil {
		return p.explainUnplaced(err)
	}
	return nil
}

func (p *producer) explainUnplaced(cause error) error {
	return fmt.Errorf("%s is compacted, and %w, so the key could keep its old value in another partition\n"+
		"Add the --partitioner of the topic's producers, or -p", p.topic, cause)
}

func (f *flags) tellPartitioner(chosen *records.Partitioner) {
	fmt.Fprintf(f.session.Err, "the keys are placed by the partitioner %s\n", chosen.Name)
}

// sampleKeys returns a sample also with an error.
func (f *flags) sampleKeys(ctx context.Context, props cli.Properties, topic string) (*records.KeySample, error) {
	props = maps.Clone(props)
	props["client.id"] = delayed.ReadingWaiting(props["client.id"])
	client, err := f.connect(ctx, props)
	if err != nil {
		return records.UnreadSample(), err
	}
	defer client.Close()
	admin := cli.NewAdmin(client)
	admin.SetRequestTimeout(f.timeout)
	found, err := admin.ListTopicsWithInternal(ctx, topic)
	if err = cmp.Or(err, found[topic].Err); err != nil {
		return records.UnreadSample(), cli.Refused(err)
	}
	sample, err := admin.SampleKeys(ctx, found[topic])
	return sample, cli.Refused(err)
}

func (p *producer) countPartitions(ctx context.Context, to *delivery) (_ int32, err error) {
	if p.placement.partitions == 0 {
		ctx, cancel := context.WithTimeout(ctx, p.timeout)
		defer cancel()
		p.placement.partitions, err = to.producer.Partitions(ctx)
	}
	return p.placement.partitions, cli.Refused(err)
}

// partitionOf returns -1 in a dry run, and if the key does not decide the partition.
func (p *producer) partitionOf(ctx context.Context, to *delivery, key []byte) (int32, error) {
	if to.producer == nil {
		return -1, nil
	}
	partitions, err := p.countPartitions(ctx, to)
	if err != nil {
		return -1, err
	}
	if hashed, ok := p.placement.partitioner.Load().Of(key, partitions); ok {
		return hashed, nil
	}
	return -1, nil
}
