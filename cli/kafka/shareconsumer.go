package kafka

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

var shareConsumerTool = tool{
	name:  "kafka-console-share-consumer",
	does:  "Print records as a member of a share group",
	about: "This tool helps to read data from Kafka topics using share groups and outputs it to standard output.",
	options: append(optionsExcept(consumerTool.options, "include", "partition", "offset", "from-beginning", "isolation-level", "skip-message-on-error", "consumer.config"),
		option{name: "consumer-config", value: "file", about: "The old name of --command-config."},
		option{name: "release", about: "Give records back after printing them, for another delivery."},
		option{name: "reject", about: "Reject records after printing them."},
		option{name: "reject-message-on-error", about: "Reject a record that cannot be printed, and continue."},
	),
	run:    runShareConsumer,
	failed: consumerFailed,
}

func checkShareConsumer(c *call) error {
	switch err := c.required("bootstrap-server"); {
	case !c.has("topic"):
		return misused("--topic is a required argument")
	case err != nil:
		return err
	case c.given("reject", "release") == 2:
		return misused("At most one of --reject and --release may be specified.")
	}
	return c.renamed(consoleDeprecated, [2]string{"consumer-property", "command-property"}, [2]string{"consumer-config", "command-config"}, [2]string{"property", "formatter-property"})
}

func runShareConsumer(ctx context.Context, c *call) error {
	if err := checkShareConsumer(c); err != nil {
		return err
	}
	props, badProps := c.memberProperties("consumer-config", "console-share-consumer")
	topic, badTopic := c.text("topic")
	r, err := c.newReader("org.apache.kafka.tools.consumer.ConsoleShareConsumer")
	if err := cmp.Or(badProps, badTopic, err); err != nil {
		return err
	}
	props["group.id"] = cmp.Or(props["group.id"], "console-share-consumer")
	verdict := kgo.AckAccept
	if c.has("reject") {
		verdict = kgo.AckReject
	} else if c.has("release") {
		verdict = kgo.AckRelease
	}
	member, err := cli.NewShareReader(props, r.dial(ctx, props), topic, verdict, r.most)
	if err != nil {
		return err
	}
	if err := member.CheckGroup(ctx, props["group.id"]); err != nil {
		member.Close()
		return err
	}
	r.from = member
	return r.run(ctx)
}
