package matrix

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

const (
	// refill is how many records each partition of a topic gets that is created again. No consumer was that far in the old topic.
	refill = 150
	// headStart records make a consumer's position in the old topic nearly the same in each run, however long the clients take to start.
	headStart = 60
)

func chooseVictim(ctx context.Context, t *trial) error {
	return retry(ctx, "finding the controller", func(ctx context.Context) error {
		controller, err := t.cluster.Controller(ctx)
		t.victim = controller%brokers + 1
		return err
	})
}

func createTopics(ctx context.Context, t *trial) (err error) {
	var configs []string
	if t.topic.Delay > 0 {
		configs = []string{fmt.Sprint("delivery.delay.ms=", t.topic.Delay.Milliseconds())}
	}
	for _, topic := range t.topics() {
		err = errors.Join(err, t.cluster.CreateTopic(ctx, harness.Topic{Name: topic, Assignment: t.replicas, Configs: configs}))
	}
	return err
}

// oweAllRecords makes the records count as lost that a consumer skips at its start.
func oweAllRecords(_ context.Context, t *trial) error {
	t.topic.From = new(int64(0))
	return nil
}

// createGroups sets the argument of each row, and configures the share groups.
func createGroups(ctx context.Context, t *trial) (err error) {
	for _, r := range t.rows {
		switch {
		case r.inGroup():
			r.argument, err = t.cluster.GroupOn(ctx, t.victim, t.id+"-"+r.Name)
		case r.consumes():
			r.argument = "-"
		default:
			r.argument = fmt.Sprint(t.everyOf(r.Client).Milliseconds())
		}
		if err == nil && r.shares() && t.shareLock > 0 {
			err = t.configureGroup(ctx, r.argument, "share.record.lock.duration.ms", fmt.Sprint(t.shareLock.Milliseconds()))
		}
		if err == nil && r.shares() && t.earliest {
			err = t.configureGroup(ctx, r.argument, "share.auto.offset.reset", "earliest")
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (t *trial) configureGroup(ctx context.Context, group, key, value string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: group,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}
	return retry(ctx, "setting "+key, func(ctx context.Context) error {
		resp, err := req.RequestWith(ctx, t.admin)
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
	})
}

// reassign moves the replicas of both topics and makes the first replicas the leaders.
func reassign(replicas [][]int32) step {
	return func(ctx context.Context, t *trial) error {
		var moves kadm.AlterPartitionAssignmentsReq
		for _, topic := range t.topics() {
			for partition, ids := range replicas {
				moves.Assign(topic, int32(partition), ids)
			}
		}
		if err := retry(ctx, "reassigning", func(ctx context.Context) error {
			responses, err := kadm.NewClient(t.admin).AlterPartitionAssignments(ctx, moves)
			return errors.Join(err, responses.Error())
		}); err != nil {
			return err
		}
		moved := func(p harness.Partition) bool {
			return harness.InSync(p) && slices.Equal(p.Replicas, replicas[p.Partition])
		}
		if err := t.cluster.AwaitPartitions(ctx, moved, t.topics()...); err != nil {
			return err
		}
		var all kadm.TopicsSet
		for _, topic := range t.topics() {
			all.Add(topic, 0, 1, 2)
		}
		return t.elect(ctx, all)
	}
}

// electPreferred gives all partitions of the cluster back to their first replicas.
func electPreferred(ctx context.Context, t *trial) error { return t.elect(ctx, nil) }

func (t *trial) elect(ctx context.Context, chosen kadm.TopicsSet) error {
	var topics []string // nil means all topics, as in the election
	for topic := range chosen {
		topics = append(topics, topic)
	}
	return retry(ctx, "electing the preferred leaders", func(ctx context.Context) error {
		if _, err := kadm.NewClient(t.admin).ElectLeaders(ctx, kadm.ElectPreferredReplica, chosen); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		return t.cluster.AwaitPartitions(ctx, harness.Preferred, topics...)
	})
}

// addPartition lets the consumers' topic grow. The producers' topic stays as it is, because the producers name their partitions.
func addPartition(ctx context.Context, t *trial) error {
	responses, err := kadm.NewClient(t.admin).CreatePartitions(ctx, 1, t.consumed())
	if err := errors.Join(err, responses.Error()); err != nil {
		return err
	}
	t.topic.Added++
	t.stopFeed()
	t.startFeed(ctx)
	return nil
}

// recreateTopics deletes both topics and creates them again. The consumers are to read all records of their new topic.
func recreateTopics(ctx context.Context, t *trial) error {
	if t.stopFeed != nil {
		t.stopFeed()
		defer t.startFeed(ctx)
	}
	if err := t.do(ctx, deleteTopics, createTopics); err != nil {
		return err
	}
	t.topic.Recreated, t.topic.From = time.Now(), new(int64(0))
	return t.do(ctx, fill(refill))
}

// fill writes so many records to each partition of the consumers' topic.
func fill(count int) step {
	return func(ctx context.Context, t *trial) error {
		var records []*kgo.Record
		for i := range count * partitions {
			records = append(records, &kgo.Record{Topic: t.consumed(), Partition: int32(i % partitions), Value: fmt.Append(nil, time.Now().UnixNano())})
		}
		return t.writeUncompressed(ctx, records)
	}
}

// writeUncompressed is needed because by default, the Python libraries and KafkaJS lack franz-go's codec.
func (t *trial) writeUncompressed(ctx context.Context, records []*kgo.Record) error {
	return t.cluster.With(kgo.ProducerBatchCompression(kgo.NoCompression())).Produce(ctx, records...)
}

func deleteTopics(ctx context.Context, t *trial) error {
	responses, err := kadm.NewClient(t.admin).DeleteTopics(ctx, t.topics()...)
	if err := errors.Join(err, responses.Error()); err != nil {
		return err
	}
	return retry(ctx, "deleting the topics", func(ctx context.Context) error {
		for _, broker := range t.admin.SeedBrokers() {
			m, err := harness.Metadata(ctx, broker, t.topics())
			if err != nil {
				return err
			}
			if slices.ContainsFunc(m.Topics, func(topic kmsg.MetadataResponseTopic) bool { return len(topic.Partitions) > 0 }) {
				return errors.New("a broker still knows a topic")
			}
		}
		return nil
	})
}

// commitWithEpochZero commits an offset near the end of the refill for each group. Leader epoch 0 is what sarama, kafka-go and kadm
// commit if the application gives them no epoch.
func commitWithEpochZero(ctx context.Context, t *trial) (err error) {
	t.topic.From = new(int64(refill - 10))
	var offsets kadm.Offsets
	for partition := range int32(partitions) {
		offsets.Add(kadm.Offset{Topic: t.consumed(), Partition: partition, At: *t.topic.From, LeaderEpoch: 0})
	}
	for _, r := range t.rows {
		err = errors.Join(err, retry(ctx, "committing", func(ctx context.Context) error {
			return kadm.NewClient(t.admin).CommitAllOffsets(ctx, r.argument, offsets)
		}))
	}
	return err
}
