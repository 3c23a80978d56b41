package kafka

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

var (
	topicOption     = option{name: "topic", value: "topic", about: "The topic."}
	partitionOption = option{name: "partition", value: "n", about: "The partition."}
	brokerIDOption  = option{name: "broker-id", value: "id", about: "The broker to ask, instead of the leaders."}
)

var transactionsTool = tool{
	name:    "kafka-transactions",
	does:    "List transactions, find hanging ones and abort them",
	about:   "This tool is used to analyze the transactional state of producers in the cluster. It can be used to detect and recover from hanging transactions.",
	options: []option{mandatory(serverOption), configOption, {name: "version", short: "v", about: "Display Kafka version."}},
	commands: []command{
		{name: "list", about: "List transactions.", options: []option{
			{name: "duration-filter", value: "ms", initial: "-1", about: "Only those that have been running for longer."},
			{name: "transactional-id-pattern", value: "regex", about: "Only those whose id matches."},
		}},
		{name: "describe", about: "Show the state of a transactional id.", options: []option{{name: "transactional-id", value: "id", required: true, about: "The id."}}},
		{name: "describe-producers", about: "Show the producers of a partition.", options: []option{brokerIDOption, mandatory(topicOption), mandatory(partitionOption)}},
		{name: "abort", about: "Abort a hanging transaction in one partition.", options: []option{
			mandatory(topicOption),
			mandatory(partitionOption),
			{name: "start-offset", value: "offset", about: "Where the transaction begins."},
			{name: "producer-id", value: "id", about: "Its producer, instead of --start-offset."},
			{name: "producer-epoch", value: "epoch", about: "Needed with --producer-id."},
			{name: "coordinator-epoch", value: "epoch", about: "Needed with --producer-id."},
			{name: "force", about: "Abort even if a coordinator is unavailable. If the transaction is not hanging, it may be committed without this partition's records."},
		}},
		{name: "find-hanging", about: "Find open transactions that no coordinator will end.", options: []option{
			brokerIDOption,
			{name: "max-transaction-timeout", value: "minutes", initial: "15", about: "Leave out producers that wrote more recently."},
			topicOption,
			partitionOption,
		}},
		{name: "forceTerminateTransaction", about: "Fence a producer and abort its transaction.", options: []option{{name: "transactionalId", value: "id", required: true, about: "The id."}}},
	},
	run:    runTransactions,
	failed: brieflyFailed,
}

func runTransactions(ctx context.Context, c *call) error {
	return c.withAdmin(ctx, func(ctx context.Context, admin *cli.Admin) error {
		return map[string]func(context.Context, *call, *cli.Admin) error{
			"list": listTransactions, "describe": describeTransaction, "describe-producers": describeProducers,
			"abort": abortTransaction, "find-hanging": findHanging, "forceTerminateTransaction": terminateTransaction,
		}[c.command](ctx, c, admin)
	})
}

// failedTo says what could not be done and why. It is nil if err is.
func failedTo(err error, format string, args ...any) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("Failed to %s: %s.", fmt.Sprintf(format, args...), message(cli.Refused(err)))
}

// printTabbed prints a table whose cells are padded and end with a tab.
func printTabbed(c *call, head string, rows [][]string) {
	rows = slices.Insert(rows, 0, strings.Fields(head))
	widths := make([]int, len(rows[0]))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for _, row := range rows {
		for i, cell := range row {
			fmt.Fprintf(c.Out, "%-*s\t", widths[i], cell)
		}
		fmt.Fprintln(c.Out)
	}
}

// transactionsOf asks all coordinators. With an error it returns what the others said.
func transactionsOf(ctx context.Context, admin *cli.Admin, req *kmsg.ListTransactionsRequest) ([]requests.ListedTransaction, error) {
	out, err := requests.ListTransactions(ctx, admin, req)
	return out, failedTo(err, "list transactions")
}

func listTransactions(ctx context.Context, c *call, admin *cli.Admin) error {
	a, req := c.arguments(), kmsg.NewPtrListTransactionsRequest()
	req.DurationFilterMillis = a.int64("duration-filter")
	if pattern := a.text("transactional-id-pattern"); pattern != "" {
		req.TransactionalIDPattern = &pattern
	}
	if a.err != nil {
		return a.err
	}
	found, err := transactionsOf(ctx, admin, req)
	var rows [][]string
	for _, t := range found {
		rows = append(rows, cells(t.TransactionalID, t.Coordinator, t.ProducerID, t.TransactionState))
	}
	if err == nil || len(rows) > 0 {
		printTabbed(c, "TransactionalId Coordinator ProducerId TransactionState", rows)
	}
	return err
}

type transaction struct {
	requests.Transaction
	partitions map[cli.TopicPartition]bool
}

func transactionOf(ctx context.Context, admin *cli.Admin, id string) (transaction, error) {
	described := requests.DescribeTransactions(ctx, admin, id)[id]
	t := transaction{described.Value, map[cli.TopicPartition]bool{}}
	for _, topic := range t.Topics {
		for _, p := range topic.Partitions {
			t.partitions[topicPartition(topic.Topic, p)] = true
		}
	}
	if t.ErrorCode == kerr.TransactionalIDNotFound.Code {
		return t, cli.WithMessage(kerr.TransactionalIDNotFound, "DescribeTransactions request for transactionalId `"+id+"` failed because the ID could not be found")
	}
	return t, described.Err
}

func describeTransaction(ctx context.Context, c *call, admin *cli.Admin) error {
	id, err := c.text("transactional-id")
	if err != nil {
		return err
	}
	t, err := transactionOf(ctx, admin, id)
	if err != nil {
		return failedTo(err, "describe transaction state of transactional-id `%s`", id)
	}
	duration := "None"
	if t.StartTimestamp >= 0 {
		duration = fmt.Sprint(time.Now().UnixMilli() - t.StartTimestamp)
	}
	printTabbed(c, "CoordinatorId TransactionalId ProducerId ProducerEpoch TransactionState TransactionTimeoutMs CurrentTransactionStartTimeMs TransactionDurationMs TopicPartitions",
		[][]string{cells(t.Coordinator, id, t.ProducerID, t.ProducerEpoch, t.State, t.TimeoutMillis, numberOr(t.StartTimestamp, "None"), duration, text.Join(partitionsIn(t.partitions), ","))})
	return nil
}

// terminateTransaction takes over the transactional id, as a new producer does.
func terminateTransaction(ctx context.Context, c *call, admin *cli.Admin) error {
	id, err := c.text("transactionalId")
	if err != nil {
		return err
	}
	if _, err := transactionOf(ctx, admin, id); errors.Is(err, kerr.TransactionalIDNotFound) { // fencing would create the id
		fmt.Fprintf(c.Err, "warning: nothing to terminate: there is no transactional id %q\n", id)
		return nil
	}
	return fenceProducer(ctx, admin, id)
}

// fenceProducer also makes the coordinator abort the open transaction.
func fenceProducer(ctx context.Context, admin *cli.Admin, id string) error {
	ctx, cancel := admin.RequestContext(ctx)
	defer cancel()
	for {
		err := requests.FenceProducer(ctx, admin, id, 30_000)
		if !errors.Is(err, kerr.ConcurrentTransactions) || !cli.Pause(ctx, 50*time.Millisecond) {
			return failedTo(err, "force terminate transactionalId `%s`", id)
		}
	}
}
