package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

var consumerTool = tool{
	name:  "kafka-console-consumer",
	does:  "Print records",
	about: "This tool helps to read data from Kafka topics and outputs it to standard output.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		{name: "topic", value: "topic", about: "The topic to read."},
		{name: "include", value: "regex", about: "The topics to read."},
		{name: "partition", value: "n", about: "The one partition to read, from its end unless --offset or --from-beginning is there."},
		{name: "offset", value: "offset", initial: "latest", about: "Where to begin in the partition: an offset, earliest or latest."},
		{name: "from-beginning", about: "Begin with the first records, unless the group has offsets."},
		{name: "group", value: "group", about: "The group to be a member of."},
		{name: "max-messages", value: "n", about: "Exit after this many records."},
		{name: "timeout-ms", value: "ms", about: "Exit if no record arrives within this time."},
		{name: "formatter-property", value: "key=value", about: "What is printed: print.value, print.key, print.timestamp, print.partition, print.offset, print.headers (true or false), key.separator, line.separator, headers.separator, null.literal, key.deserializer, value.deserializer, headers.deserializer. May be repeated."},
		{name: "formatter-config", value: "file", about: "The same from a file."},
		{name: "property", value: "key=value", about: "The old name of --formatter-property."},
		{name: "formatter", value: "class", initial: defaultFormatter, about: "The class that prints records: DefaultMessageFormatter, LoggingMessageFormatter or NoOpMessageFormatter."},
		{name: "key-deserializer", value: "class", about: "How keys become text."},
		{name: "value-deserializer", value: "class", about: "How values become text."},
		{name: "isolation-level", value: "level", initial: "read_uncommitted", about: "read_committed leaves out records of open and aborted transactions."},
		{name: "skip-message-on-error", about: "Skip a record that cannot be printed."},
		{name: "enable-systest-events", about: "Print events of Kafka's system tests."},
		{name: "command-property", value: "key=value", about: "A property of the consumer. May be repeated."},
		{name: "command-config", value: "file", about: "Properties of the consumer."},
		{name: "consumer-property", value: "key=value", about: "The old name of --command-property."},
		{name: "consumer.config", value: "file", about: "The old name of --command-config."},
	},
	run:    runConsumer,
	failed: consumerFailed,
}

const consoleConsumer = "org.apache.kafka.tools.consumer.ConsoleConsumer"

// consumerFailed is for errors of the arguments' form, which Kafka's tool answers with
// its options.
func consumerFailed(c *call, err error) int {
	var own *exception
	if errors.As(err, &own) && strings.HasPrefix(own.class, "joptsimple.") {
		fmt.Fprintln(c.Err, own.text)
		return 1
	}
	c.logError(consoleConsumer, "Unknown error when running consumer: ", thrown(err))
	return 1
}

const consoleDeprecated = "Option --%s is deprecated and will be removed in a future version. Use --%s instead."

func checkConsumer(c *call) error {
	if c.given("topic", "include") != 1 {
		return misused("Exactly one of the following arguments is required: [topic], [include]")
	}
	switch {
	case !c.has("partition") && c.has("offset"):
		return misused("The partition is required when offset is specified.")
	case c.has("partition") && !c.has("topic"):
		return misused("The topic is required when partition is specified.")
	case c.has("partition") && c.has("offset") && c.has("from-beginning"):
		return misused("Options from-beginning and offset cannot be specified together.")
	}
	if err := c.required("bootstrap-server"); err != nil {
		return err
	}
	return c.renamed(consoleDeprecated,
		[2]string{"consumer-property", "command-property"}, [2]string{"consumer.config", "command-config"}, [2]string{"property", "formatter-property"})
}

// memberProperties are those of the files and options, the options' first. They agree on the group.
func (c *call) memberProperties(oldConfigOption, clientID string) (cli.Properties, error) {
	file, err := c.text("command-config")
	if err != nil {
		return nil, err
	}
	props, err := c.Load(file)
	if err != nil {
		return nil, err
	}
	extra := c.pairs("command-property")
	var groups []string
	for _, id := range []string{props["group.id"], extra["group.id"], strings.Join(c.values["group"], ",")} {
		if id != "" && !slices.Contains(groups, "'"+id+"'") {
			groups = append(groups, "'"+id+"'")
		}
	}
	if len(groups) > 1 {
		slices.Sort(groups)
		return nil, misused("The group ids provided in different places (directly using '--group', via '--consumer-property', or via '--%s') do not match. Detected group ids: %s", oldConfigOption, strings.Join(groups, ", "))
	}
	if len(groups) > 0 && c.has("partition") {
		return nil, misused("Options group and partition cannot be specified together.")
	}
	maps.Copy(props, extra)
	if len(groups) > 0 {
		props["group.id"] = strings.Trim(groups[0], "'")
	}
	props["client.id"] = cmp.Or(props["client.id"], clientID)
	props["bootstrap.servers"], err = c.text("bootstrap-server")
	return props, err
}

func (c *call) consumerProperties() (cli.Properties, error) {
	props, err := c.memberProperties("consumer.config", "console-consumer")
	if err != nil {
		return nil, err
	}
	switch reset := props["auto.offset.reset"]; {
	case c.has("from-beginning") && reset != "" && reset != "earliest":
		fmt.Fprintf(c.Err, "Can't simultaneously specify --from-beginning and 'auto.offset.reset=%s', please remove one option\n", reset)
		return nil, status(1)
	case c.has("from-beginning"):
		props["auto.offset.reset"] = "earliest"
	}
	if c.has("isolation-level") || props["isolation.level"] == "" {
		if props["isolation.level"], err = c.text("isolation-level"); err != nil {
			return nil, err
		}
	}
	return props, nil
}

// begins is where a partition that was named is read from.
func (c *call) begins() (kgo.Offset, error) {
	start := kgo.NewOffset()
	text, err := c.text("offset")
	if err != nil {
		return start, err
	}
	switch at := strings.ToLower(text); {
	case !c.has("offset") && c.has("from-beginning"), at == "earliest":
		return start.AtStart(), nil
	case at == "latest":
		return start.AtEnd(), nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n < 0 {
		return start, misused("The provided offset value '%s' is incorrect. Valid values are 'earliest', 'latest', or a non-negative long.", text)
	}
	return start.At(n), nil
}

// subscription is what to read, and which partitions of the topic, if not all.
func (c *call) subscription() (opts []kgo.Opt, only []int32, _ error) {
	topic, err := c.text("topic")
	if err != nil {
		return nil, nil, err
	}
	if c.has("include") {
		pattern, err := c.text("include")
		return []kgo.Opt{kgo.ConsumeRegex(), kgo.ConsumeTopics("^(?:" + pattern + ")$")}, nil, err
	}
	if !c.has("partition") {
		return []kgo.Opt{kgo.ConsumeTopics(topic)}, nil, nil
	}
	partition, err := c.number("partition", 32)
	if err != nil {
		return nil, nil, err
	}
	at, err := c.begins()
	return []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {int32(partition): at}})}, []int32{int32(partition)}, err
}

func runConsumer(ctx context.Context, c *call) error {
	if err := checkConsumer(c); err != nil {
		return err
	}
	props, err := c.consumerProperties()
	if err != nil {
		return err
	}
	subscribed, only, err := c.subscription()
	if err != nil {
		return err
	}
	r, err := c.newReader(consoleConsumer)
	if err != nil {
		return err
	}
	if r.from, err = cli.NewReader(props, r.dial(ctx, props), only, subscribed...); err != nil {
		return err
	}
	return r.run(ctx)
}
