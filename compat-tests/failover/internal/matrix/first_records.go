package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// The steps in this file give records to a partition for which consumers with auto.offset.reset=latest have committed no offset.
// The partition always has the number 3, because the probes do not report the topic of a record.

const (
	// owedRecords is how many records that partition gets.
	owedRecords = 10
	// lagSample is longer than gregor needs to find a partition empty.
	lagSample = 12 * time.Second
)

// quickMetadata lets a library notice partitions and topics within seconds, instead of five minutes.
var quickMetadata = map[string]string{
	"java": "metadata.max.age.ms=5000", "kafka-python-2": "metadata.max.age.ms=5000", "kafka-python-3": "metadata.max.age.ms=5000",
	"aiokafka": "metadata.max.age.ms=5000", "franz-go": "MetadataMaxAge=5s",
	"librdkafka": "topic.metadata.refresh.interval.ms=5000", "kcat": "topic.metadata.refresh.interval.ms=5000",
}

func latestSettings(library string) []string {
	settings := []string{"auto.offset.reset=latest"}
	if quick, ok := quickMetadata[library]; ok {
		settings = append(settings, quick)
	}
	return settings
}

// addQuietPartition gives the consumers' topic a partition that the feed leaves out.
func addQuietPartition(ctx context.Context, t *trial) error {
	responses, err := kadm.NewClient(t.admin).CreatePartitions(ctx, 1, t.consumed())
	return errors.Join(err, responses.Error())
}

func fillQuietPartition(ctx context.Context, t *trial) error { return t.owe(ctx, t.consumed()) }

func fillMatchingTopic(ctx context.Context, t *trial) error {
	topic := harness.Topic{Name: t.consumed() + "-new", Assignment: append(slices.Clone(t.replicas), t.replicas[0])}
	if err := t.cluster.CreateTopic(ctx, topic); err != nil {
		return err
	}
	return t.owe(ctx, topic.Name)
}

func (t *trial) owe(ctx context.Context, topic string) error {
	t.topic.Owed = owedRecords
	if err := t.cluster.AwaitPartitions(ctx, harness.InSync, topic); err != nil {
		return err
	}
	var records []*kgo.Record
	for range owedRecords {
		records = append(records, &kgo.Record{Topic: topic, Partition: partitions, Value: fmt.Append(nil, time.Now().UnixNano())})
	}
	return t.writeUncompressed(ctx, records)
}

// redeploy kills the only member of each group, plays some steps, and starts the successors.
func redeploy(meanwhile ...step) step {
	return func(ctx context.Context, t *trial) error {
		t.stopFeed() // a member would die with records that it has not reported
		if err := t.do(ctx, wait(2*time.Second)); err != nil {
			return err
		}
		for _, r := range t.rows {
			if err := r.kill(ctx, r.instances[0]); err != nil {
				return err
			}
		}
		t.startFeed(ctx)
		return t.do(ctx, append(slices.Clone(meanwhile), joinAsProcess)...)
	}
}
