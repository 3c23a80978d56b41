package kafka

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/cli"
)

var offsetsTool = tool{
	name:  "kafka-get-offsets",
	does:  "Print the offsets of partitions",
	about: "An interactive shell for getting topic-partition offsets.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		{name: "command-config", value: "file", about: "Properties of the client."},
		{name: "topic", value: "regex", about: "The topics. All where it is missing."},
		{name: "partitions", value: "n,n,...", about: "The partitions. All where it is missing."},
		{name: "topic-partitions", value: "topic:n,topic:n-m,...", about: "Topics with their partitions: n, n-, -m (not m itself) or n-m."},
		{name: "time", value: "time", initial: "latest", about: "A time in ms since 1970, or latest (-1), earliest (-2), max-timestamp (-3), earliest-local (-4), latest-tiered (-5) or earliest-pending-upload (-6)."},
		{name: "exclude-internal-topics", about: "Leave out internal topics."},
	},
	run:    runOffsets,
	failed: offsetsFailed,
}

// terse is an error that Kafka's tools print without a stack trace.
const terse = "org.apache.kafka.tools.TerseException"

func offsetsFailed(c *call, err error) int {
	fmt.Fprintf(c.Err, "Error occurred: %s\n", message(err))
	var own *exception
	if !errors.As(err, &own) || own.class != terse && !strings.HasPrefix(own.class, "joptsimple.") {
		fmt.Fprintln(c.Err, thrown(err))
	}
	return 1
}

// offsetTimes are the names of the times that have one.
var offsetTimes = map[string]int64{
	"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5, "earliest-pending-upload": -6,
}

func runOffsets(ctx context.Context, c *call) error {
	if err := c.required("bootstrap-server"); err != nil {
		return err
	}
	servers, err := c.text("bootstrap-server")
	if err != nil {
		return err
	}
	if err := bootstrap(cli.Properties{"bootstrap.servers": servers}); err != nil {
		return err
	}
	if c.has("topic-partitions") && c.given("topic", "partitions") > 0 {
		return &exception{terse, "--topic-partitions cannot be used with --topic or --partitions"}
	}
	when, err := c.text("time")
	if err != nil {
		return err
	}
	at, ok := offsetTimes[when]
	if !ok {
		if at, err = strconv.ParseInt(when, 10, 64); err != nil {
			return &exception{terse, "Malformed time argument " + when + ". Please use -1 or latest / -2 or earliest / -3 or max-timestamp / -4 or earliest-local / -5 or latest-tiered / -6 or earliest-pending-upload, or a specified long format timestamp"}
		}
	}
	wanted, err := c.spotFilter()
	if err != nil {
		return err
	}
	admin, end, err := c.admin(ctx, 0)
	if err != nil {
		return err
	}
	defer end()
	topics, err := admin.ListTopicsWithInternal(ctx)
	if err != nil {
		return err
	}
	var spots []cli.TopicPartition
	for _, t := range topics {
		for _, p := range t.Partitions {
			if s := (cli.TopicPartition{Topic: t.Topic, Partition: p.Partition}); wanted(s) && !(c.has("exclude-internal-topics") && internal(t.Topic)) {
				spots = append(spots, s)
			}
		}
	}
	if len(spots) == 0 {
		return &exception{terse, "Could not match any topic-partitions with the specified filters"}
	}
	return printOffsetsAt(ctx, c, admin, spots, at)
}

// spotFilter is which partitions the options mean.
func (c *call) spotFilter() (func(cli.TopicPartition) bool, error) {
	if !c.has("topic-partitions") {
		topic, err := c.text("topic")
		if err != nil {
			return nil, err
		}
		if !c.has("topic") {
			topic = ".*"
		}
		named, err := topicFilter(topic)
		if err != nil {
			return nil, err
		}
		list, err := c.text("partitions")
		if err != nil {
			return nil, err
		}
		var ids []int32
		for id := range strings.SplitSeq(list, ",") {
			n, err := strconv.ParseInt(id, 10, 32)
			if err != nil && list != "" {
				return nil, &exception{terse, "--partitions expects a comma separated list of numeric partition ids, but received: " + list}
			}
			ids = append(ids, int32(n))
		}
		return func(s cli.TopicPartition) bool {
			return named(s.Topic) && (list == "" || slices.Contains(ids, s.Partition))
		}, nil
	}
	text, err := c.text("topic-partitions")
	if err != nil {
		return nil, err
	}
	var rules []func(cli.TopicPartition) bool
	for rule := range strings.SplitSeq(text, ",") {
		f, err := spotRule(rule)
		if err != nil {
			return nil, err
		}
		rules = append(rules, f)
	}
	return func(s cli.TopicPartition) bool {
		return slices.ContainsFunc(rules, func(f func(cli.TopicPartition) bool) bool { return f(s) })
	}, nil
}

var spotPattern = regexp.MustCompile(`^([^:,]*)(?::(?:([0-9]*)|(?:([0-9]*)-([0-9]*))))?$`)

func spotRule(rule string) (func(cli.TopicPartition) bool, error) {
	m := spotPattern.FindStringSubmatch(rule)
	if m == nil {
		return nil, &exception{"java.lang.RuntimeException", terse + ": Invalid rule specification: " + rule}
	}
	if m[1] == "" {
		m[1] = ".*"
	}
	named, err := topicFilter(m[1])
	if err != nil {
		return nil, err
	}
	from, to := int64(0), int64(1)<<31-1
	for text, bound := range map[int]*int64{2: &from, 3: &from, 4: &to} {
		if m[text] == "" {
			continue
		}
		if *bound, err = strconv.ParseInt(m[text], 10, 32); err != nil {
			return nil, &exception{"java.lang.NumberFormatException", fmt.Sprintf("For input string: \"%s\"", m[text])}
		}
	}
	if m[2] != "" {
		to = from + 1
	}
	return func(s cli.TopicPartition) bool {
		return named(s.Topic) && int64(s.Partition) >= from && int64(s.Partition) < to
	}, nil
}

func printOffsetsAt(ctx context.Context, c *call, admin *cli.Admin, spots []cli.TopicPartition, at int64) error {
	responses, err := admin.OffsetAnswers(ctx, spots, at)
	if err != nil {
		return err
	}
	var lines []string
	for _, a := range responses {
		switch err := cli.Refusal(a.ErrorCode, nil); {
		case err != nil:
			c.complain("Skip getting offsets for topic-partition %s-%d due to error: %s", a.Topic, a.Partition, thrown(err))
		case a.Offset >= 0:
			lines = append(lines, fmt.Sprintf("%s:%d:%d\n", a.Topic, a.Partition, a.Offset))
		}
	}
	// Kafka's tool has them in order of their names, so that 10 comes before 2.
	slices.SortFunc(lines, func(a, b string) int {
		return strings.Compare(strings.ReplaceAll(a[:strings.LastIndexByte(a, ':')], ":", "-"), strings.ReplaceAll(b[:strings.LastIndexByte(b, ':')], ":", "-"))
	})
	for _, line := range lines {
		fmt.Fprint(c.Out, line)
	}
	return nil
}
