package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

var verifiableConsumerTool = tool{
	name:     "kafka-verifiable-consumer",
	does:     "Consume in a consumer group, and print each event as JSON",
	about:    "This tool reads a topic as a member of a group, and prints assignments, records and commits.",
	argparse: true,
	options: []option{
		mandatory(serverOption),
		mandatory(topicOption),
		{name: "group-id", value: "group", required: true, about: "The group."},
		configOption,
		maxMessagesOption,
		{name: "group-protocol", value: "protocol", initial: "classic", about: "classic or consumer."},
		{name: "group-remote-assignor", value: "name", about: "uniform or range, with the protocol consumer."},
		{name: "assignment-strategy", value: "class", initial: "org.apache.kafka.clients.consumer.RangeAssignor", about: "The assignor, with the protocol classic."},
		{name: "group-instance-id", value: "id", about: "Be a static member."},
		{name: "session-timeout", value: "ms", about: "session.timeout.ms, with the protocol classic."},
		{name: "reset-policy", value: "place", initial: "earliest", about: "Where a new group begins: earliest, latest or none."},
		{name: "enable-autocommit", about: "Commit in the background, without events."},
		{name: "close-timeout", value: "ms", initial: "30000", about: "How long the last automatic commit may take."},
		{name: "verbose", about: "Print each record."},
		{name: "consumer.config", value: "file", about: "The old name of --command-config."},
	},
	run:    runVerifiableConsumer,
	failed: groupsFailed,
}

var verifiableConsumerKeys = map[string]string{
	"group-id": "group.id", "group-protocol": "group.protocol", "group-remote-assignor": "group.remote.assignor", "group-instance-id": "group.instance.id",
	"assignment-strategy": "partition.assignment.strategy", "session-timeout": "session.timeout.ms", "reset-policy": "auto.offset.reset",
}

func runVerifiableConsumer(ctx context.Context, c *call) error {
	a := c.arguments()
	topic, total, closing := a.text("topic"), a.int64("max-messages"), a.millis("close-timeout")
	badName := c.renamed(deprecated, [2]string{"consumer.config", "command-config"})
	props, err := c.clientProperties("verifiable-consumer", verifiableConsumerKeys)
	if err := cmp.Or(a.err, badName, err); err != nil {
		return err
	}
	props["enable.auto.commit"] = fmt.Sprint(c.has("enable-autocommit"))
	ctx, log := c.newEvents(ctx)
	defer log.stop(nil)
	log.print("startup_complete")
	// Rebalances wait for the commit, so that no records are reported of a partition that was revoked.
	from, err := cli.NewReader(props, c.dialer(ctx, props, time.Minute), nil, kgo.ConsumeTopics(topic), kgo.BlockRebalanceOnPoll(),
		kgo.OnPartitionsAssigned(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { log.partitions("partitions_assigned", p) }),
		kgo.OnPartitionsLost(log.revoked),
		kgo.OnPartitionsRevoked(func(ctx context.Context, client *kgo.Client, p map[string][]int32) {
			cli.HandOver(ctx, client)
			log.revoked(ctx, client, p)
		}))
	if err != nil {
		return err
	}
	err = c.readVerifiably(ctx, from, log, total)
	if ctx.Err() != nil {
		log.print("shutdown_requested")
	}
	err = cmp.Or(err, from.Commit(ctx, closing))
	from.Close()
	log.print("shutdown_complete")
	return cmp.Or(cli.Refused(err), context.Cause(ctx))
}

func (e *events) revoked(_ context.Context, _ *kgo.Client, topics map[string][]int32) {
	if len(topics) > 0 {
		e.partitions("partitions_revoked", topics)
	}
}

func (e *events) partitions(name string, topics map[string][]int32) {
	all := []object{}
	for topic, ids := range topics {
		for _, id := range distinct(ids) {
			all = append(all, object{"topic", topic, "partition", id})
		}
	}
	e.print(name, "partitions", all)
}

func (c *call) readVerifiably(ctx context.Context, from *cli.Reader, log *events, left int64) (err error) {
	if left < 0 {
		left = math.MaxInt64
	}
	for left > 0 && err == nil && ctx.Err() == nil {
		var records []*kgo.Record
		if records, err = from.Poll(ctx, int(min(left, 500))); len(records) == 0 {
			break
		}
		left -= int64(len(records))
		offsets := log.consumed(records, c.has("verbose"))
		if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, context.Canceled) {
			return cause // what could not be printed is not committed
		}
		if c.has("enable-autocommit") {
			from.MarkRead(records...)
		} else if commitErr := from.CommitRecords(ctx, records); commitErr != nil {
			log.print("offsets_committed", "offsets", offsets, "error", message(commitErr), "success", false)
		} else {
			log.print("offsets_committed", "offsets", offsets, "success", true)
		}
	}
	return err
}

// consumed prints the events for one poll, and returns the offsets behind its records.
func (e *events) consumed(records []*kgo.Record, each bool) (offsets []object) {
	of := map[cli.TopicPartition][]int64{}
	for _, r := range records {
		tp := topicPartition(r.Topic, r.Partition)
		of[tp] = append(of[tp], r.Offset)
		if each {
			e.print("record_data", "key", nullableText(r.Key), "value", nullableText(r.Value), "topic", r.Topic, "partition", r.Partition, "offset", r.Offset)
		}
	}
	var summaries []object
	for _, tp := range partitionsIn(of) {
		last := slices.Max(of[tp])
		summaries = append(summaries, object{"topic", tp.Topic, "partition", tp.Partition, "count", len(of[tp]), "minOffset", of[tp][0], "maxOffset", last})
		offsets = append(offsets, object{"topic", tp.Topic, "partition", tp.Partition, "offset", last + 1})
	}
	e.print("records_consumed", "count", len(records), "partitions", summaries)
	return offsets
}
