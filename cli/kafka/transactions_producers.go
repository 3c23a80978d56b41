package kafka

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// activeProducer is what a partition knows of a producer.
type activeProducer struct {
	cli.TopicPartition
	requests.Producer
}

// producersOf asks the leaders, or the broker of --broker-id. With an error it returns the
// producers of the other partitions.
func (c *call) producersOf(ctx context.Context, admin *cli.Admin, partitions []cli.TopicPartition) (out []activeProducer, _ error) {
	node, where := requests.Client(admin), "leader"
	if c.has("broker-id") {
		id, err := c.number("broker-id", 32)
		if err != nil {
			return nil, err
		}
		node, where = admin.Broker(int32(id)), fmt.Sprint("broker ", id)
	}
	described, err := requests.DescribeProducers(ctx, node, byTopic(partitions))
	responded := map[cli.TopicPartition]bool{}
	for _, p := range described {
		responded[p.TopicPartition], err = p.Err == nil, cmp.Or(err, p.Err)
		for _, producer := range p.Producers {
			out = append(out, activeProducer{p.TopicPartition, producer})
		}
	}
	slices.SortFunc(out, func(a, b activeProducer) int {
		return cmp.Or(a.Compare(b.TopicPartition), cmp.Compare(a.ProducerID, b.ProducerID))
	})
	missed := slices.DeleteFunc(slices.Clone(partitions), func(tp cli.TopicPartition) bool { return responded[tp] })
	return out, failedTo(err, "describe producers for %s %s on %s", text.Plural(len(missed), "partition"), cli.Names(missed), where)
}

// partition is the one of --topic and --partition.
func (a *arguments) partition() cli.TopicPartition {
	return topicPartition(a.text("topic"), a.int32("partition"))
}

func describeProducers(ctx context.Context, c *call, admin *cli.Admin) error {
	a := c.arguments()
	tp := a.partition()
	if a.err != nil {
		return a.err
	}
	producers, err := c.producersOf(ctx, admin, []cli.TopicPartition{tp})
	if err != nil {
		return err
	}
	var rows [][]string
	for _, p := range producers {
		rows = append(rows, cells(p.ProducerID, p.ProducerEpoch, p.CoordinatorEpoch, p.LastSequence, p.LastTimestamp, numberOr(p.CurrentTxnStartOffset, "None")))
	}
	printTabbed(c, "ProducerId ProducerEpoch LatestCoordinatorEpoch LastSequence LastTimestamp CurrentTransactionStartOffset", rows)
	return nil
}

// toAbort is the producer whose transaction the options mean.
func (c *call) toAbort(ctx context.Context, admin *cli.Admin) (p activeProducer, _ error) {
	a := c.arguments()
	p.TopicPartition, p.ProducerID = a.partition(), a.int64("producer-id")
	p.ProducerEpoch, p.CoordinatorEpoch = int32(a.number("producer-epoch", 16)), a.int32("coordinator-epoch")
	start := a.int64("start-offset")
	switch missing := slices.DeleteFunc([]string{"producer-epoch", "coordinator-epoch"}, c.has); {
	case a.err != nil:
		return p, a.err
	case c.has("start-offset"):
	case !c.has("producer-id"):
		return p, c.quit("The transaction to abort must be identified either with --start-offset (for brokers on 3.0 or above) or with --producer-id, --producer-epoch, and --coordinator-epoch (for older brokers)")
	case len(missing) > 0:
		return p, c.quit("Missing required argument --%s", missing[0])
	default:
		isOpen := func(found activeProducer) bool {
			return found.ProducerID == p.ProducerID && found.CurrentTxnStartOffset >= 0
		}
		if producers, err := c.producersOf(ctx, admin, []cli.TopicPartition{p.TopicPartition}); err == nil && !slices.ContainsFunc(producers, isOpen) {
			fmt.Fprintf(c.Err, "warning: producer %d has no open transaction in %s\n", p.ProducerID, p.TopicPartition)
		}
		return p, nil
	}
	producers, err := c.producersOf(ctx, admin, []cli.TopicPartition{p.TopicPartition})
	for _, found := range producers {
		if start >= 0 && found.CurrentTxnStartOffset == start {
			return found, nil
		}
	}
	return p, cmp.Or(err, fmt.Errorf("Could not find any open transactions starting at offset %d on partition %s", start, p.TopicPartition))
}

func abortTransaction(ctx context.Context, c *call, admin *cli.Admin) error {
	p, err := c.toAbort(ctx, admin)
	if err != nil {
		return err
	}
	// A marker in one partition would split a transaction that its coordinator can still commit.
	known, hanging, err := c.hangingAmong(ctx, admin, []activeProducer{p})
	switch t := known[p.ProducerID]; {
	case err != nil && !c.has("force"):
		return c.quit("Nothing was aborted, because it is unknown whether the transaction hangs: %s. Try again, or use --force", message(err))
	case err != nil || len(hanging) > 0:
	case !t.partitions[p.TopicPartition]:
		return c.quit("The transaction is not hanging. To abort it, you need the permission to write to its transactional id")
	case t.State == "Ongoing" && int32(t.ProducerEpoch) == p.ProducerEpoch:
		fmt.Fprintf(c.Err, "warning: the transaction of %q is not hanging, so it is aborted in all its partitions, and its producer is fenced\n", t.TransactionalID)
		return fenceProducer(ctx, admin, t.TransactionalID)
	case t.State == "Ongoing" || t.State == "PrepareCommit":
		return c.quit("The transaction is not hanging: its coordinator has %q in the state %s, with the epoch %d", t.TransactionalID, t.State, t.ProducerEpoch)
	}
	err = requests.WriteAbortMarker(ctx, admin, p.TopicPartition, p.Producer)
	return failedTo(err, "abort transaction of producer %d on partition %s", p.ProducerID, p.TopicPartition)
}

// toSearch are the partitions in which find-hanging looks.
func (c *call) toSearch(ctx context.Context, admin *cli.Admin) (out []cli.TopicPartition, _ error) {
	a := c.arguments()
	one, broker := a.partition(), a.int32("broker-id")
	switch {
	case c.given("topic", "broker-id") == 0:
		return nil, c.quit("The `find-hanging` command requires either --topic or --broker-id to limit the scope of the search")
	case c.has("partition") && !c.has("topic"):
		return nil, c.quit("The --partition argument requires --topic to be provided")
	case c.has("partition") || a.err != nil:
		return []cli.TopicPartition{one}, a.err
	}
	topics, err := admin.ListTopicsWithInternal(ctx, c.values["topic"]...)
	for _, t := range topics.Sorted() {
		for _, p := range t.Partitions.Sorted() {
			if !c.has("broker-id") || slices.Contains(p.Replicas, broker) {
				out = append(out, topicPartition(t.Topic, p.Partition))
			}
		}
	}
	return out, failedTo(cmp.Or(err, topics.Error()), "describe %d topics", len(topics))
}

func findHanging(ctx context.Context, c *call, admin *cli.Admin) error {
	const minute = 60_000
	limit, badLimit := c.number("max-transaction-timeout", 32)
	partitions, err := c.toSearch(ctx, admin)
	if err := cmp.Or(badLimit, err); err != nil {
		return err
	}
	open, unsearched := c.producersOf(ctx, admin, partitions)
	now := time.Now().UnixMilli()
	open = slices.DeleteFunc(open, func(p activeProducer) bool { return p.CurrentTxnStartOffset < 0 || now-p.LastTimestamp <= limit*minute })
	_, hanging, err := c.hangingAmong(ctx, admin, open)
	if err != nil {
		return err
	}
	var rows [][]string
	for _, p := range hanging {
		rows = append(rows, cells(p.Topic, p.Partition, p.ProducerID, p.ProducerEpoch, p.CoordinatorEpoch, p.CurrentTxnStartOffset, p.LastTimestamp, (now-p.LastTimestamp)/minute))
	}
	printTabbed(c, "Topic Partition ProducerId ProducerEpoch CoordinatorEpoch StartOffset LastTimestamp Duration(min)", rows)
	return unsearched
}
