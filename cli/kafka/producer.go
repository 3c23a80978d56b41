package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/cli"
)

const lineReader = "org.apache.kafka.tools.LineMessageReader"

var producerTool = tool{
	name:  "kafka-console-producer",
	does:  "Write lines as records",
	about: "This tool helps to read data from standard input and publish it to Kafka.",
	options: []option{
		{name: "bootstrap-server", value: "host:port", about: "REQUIRED: the bootstrap servers."},
		{name: "topic", value: "topic", about: "REQUIRED: the topic to write to."},
		{name: "sync", about: "Wait for the response to each record before reading the next one."},
		{name: "compression-codec", value: "codec", optional: true, about: "none, gzip, snappy, lz4 or zstd; gzip where no codec is named."},
		{name: "reader-property", value: "key=value", about: "How lines are read: parse.key=true, key.separator=\\t, parse.headers=true, headers.delimiter=\\t, headers.separator=, headers.key.separator=: null.marker=text ignore.error=true. May be repeated."},
		{name: "reader-config", value: "file", about: "The same from a file."},
		{name: "property", value: "key=value", about: "The old name of --reader-property."},
		{name: "command-property", value: "key=value", about: "A property of the producer. May be repeated."},
		{name: "command-config", value: "file", about: "Properties of the producer."},
		{name: "producer-property", value: "key=value", about: "The old name of --command-property."},
		{name: "producer.config", value: "file", about: "The old name of --command-config."},
		{name: "request-required-acks", value: "acks", initial: "-1", about: "The acknowledgements to require: all (or -1), 1 or 0."},
		{name: "timeout", value: "ms", about: "How long records may wait for others (linger.ms)."},
		{name: "request-timeout-ms", value: "ms", about: "How long to wait for a response (request.timeout.ms)."},
		{name: "max-block-ms", value: "ms", initial: "60000", about: "How long to wait for a broker (max.block.ms)."},
		{name: "batch-size", value: "bytes", about: "How large a batch of several records may be (batch.size)."},
		{name: "max-partition-memory-bytes", value: "bytes", about: "The old name of --batch-size."},
		{name: "max-memory-bytes", value: "bytes", about: "Accepted without effect."},
		{name: "message-send-max-retries", value: "n", about: "Accepted without effect: delivery.timeout.ms ends retries."},
		{name: "retry-backoff-ms", value: "ms", about: "Accepted without effect."},
		{name: "metadata-expiry-ms", value: "ms", about: "Accepted without effect."},
		{name: "socket-buffer-size", value: "bytes", about: "Accepted without effect."},
		{name: "line-reader", value: "class", initial: lineReader, about: "The class that reads lines, of which there is one."},
	},
	writes: true,
	run:    runProducer,
	failed: consoleFailed,
}

func consoleFailed(c *call, err error) int {
	var own *exception
	if errors.As(err, &own) && own.class != kafkaException {
		fmt.Fprintln(c.Err, own.text)
		return 1
	}
	fmt.Fprintln(c.Err, thrown(err))
	return 1
}

// renamed lets an old option stand for the new one, and says so.
func (c *call) renamed(format string, names ...[2]string) error {
	for _, n := range names {
		if c.given(n[0], n[1]) == 2 {
			return misused("Options --%s and --%s cannot be specified together.", n[1], n[0])
		}
	}
	for _, n := range names {
		if c.has(n[0]) {
			fmt.Fprintf(c.Out, format+"\n", n[0], n[1])
			c.values[n[1]] = c.values[n[0]]
		}
	}
	return nil
}

func runProducer(ctx context.Context, c *call) error {
	if err := c.required("topic"); err != nil {
		return err
	}
	if err := c.renamed("Warning: --%s is deprecated and will be removed in a future version. Use --%s instead.",
		[2]string{"producer.config", "command-config"}, [2]string{"producer-property", "command-property"}, [2]string{"property", "reader-property"}); err != nil {
		return err
	}
	if c.has("max-partition-memory-bytes") {
		fmt.Fprintln(c.Out, "Warning: --max-partition-memory-bytes is deprecated and will be removed in Apache Kafka 5.0. Use --batch-size instead.")
		if !c.has("batch-size") {
			c.values["batch-size"] = c.values["max-partition-memory-bytes"]
		}
	}
	topic, err := c.text("topic")
	if err != nil {
		return err
	}
	if class, err := c.text("line-reader"); err != nil || class != lineReader {
		return cmp.Or(err, error(&exception{"java.lang.ClassNotFoundException", class}))
	}
	props, err := c.producerProperties()
	if err != nil {
		return err
	}
	if err := bootstrap(props); err != nil {
		return err
	}
	parser, err := c.lineParser()
	if err != nil {
		return err
	}
	limit, err := props.MaxRequestSize()
	if err != nil {
		return err
	}
	wait, err := props.Millis("max.block.ms", time.Minute)
	if err != nil {
		return err
	}
	to, err := cli.NewProducer(props, topic, c.dialer(ctx, props, wait))
	if err != nil {
		return err
	}
	defer to.Close()
	err = cli.Until(ctx, func() error { return c.produce(ctx, to, topic, parser, cli.NewLines(c.In, int(limit))) })
	// What was read before a faulty line, or before somebody ended the tool, is sent all the same.
	return cmp.Or(to.Flush(ctx), err)
}

// bootstrap checks the brokers' addresses as the console tools do.
func bootstrap(props cli.Properties) error {
	if props["bootstrap.servers"] == "" {
		return misused("Error while validating the bootstrap address\n")
	}
	if cli.CheckAddresses(props["bootstrap.servers"]) != nil {
		return misused("Please provide valid host:port like host1:9091,host2:9092\n")
	}
	return nil
}

func (c *call) producerProperties() (cli.Properties, error) {
	file, err := c.text("command-config")
	if err != nil {
		return nil, err
	}
	props, err := c.Load(file)
	if err != nil {
		return nil, err
	}
	maps.Copy(props, c.pairs("command-property"))
	if c.has("compression-codec") {
		codec, err := c.text("compression-codec")
		if err != nil {
			return nil, err
		}
		props["compression.type"] = cmp.Or(codec, "gzip")
	}
	for name, key := range map[string]string{
		"bootstrap-server": "bootstrap.servers", "request-required-acks": "acks", "timeout": "linger.ms",
		"request-timeout-ms": "request.timeout.ms", "max-block-ms": "max.block.ms", "batch-size": "batch.size",
	} {
		if c.has(name) || props[key] == "" {
			if props[key], err = c.text(name); err != nil {
				return nil, err
			}
		}
	}
	props["batch.size"] = cmp.Or(props["batch.size"], "16384")
	props["client.id"] = cmp.Or(props["client.id"], "console-producer")
	return props, nil
}

// produce sends a record for each line until the input ends.
func (c *call) produce(ctx context.Context, to *cli.Producer, topic string, parser *lineParser, lines *cli.Lines) error {
	for number := 1; ; number++ {
		if c.Interactive() {
			fmt.Fprint(c.Out, ">")
		}
		line, err := lines.Next()
		var long *cli.LongLineError
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.As(err, &long):
			c.lost(topic, nil, nil, err)
			continue
		case err != nil:
			return err
		}
		record, err := parser.parse(string(line), number)
		if err != nil {
			return err
		}
		if c.has("sync") {
			if err := to.SendSync(ctx, record); err != nil {
				return executionFailed(cli.Refused(err))
			}
			continue
		}
		to.Send(ctx, record, func(r *kgo.Record, err error) {
			if err != nil {
				c.lost(topic, r.Key, r.Value, cli.Refused(err))
			}
		})
	}
}

// lost tells of a record that was not written. The tool goes on, and ends with 1.
func (c *call) lost(topic string, key, value []byte, err error) {
	c.incomplete.Store(true)
	size := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%d bytes", len(b))
	}
	c.logError("org.apache.kafka.clients.producer.internals.ErrorLoggingCallback",
		fmt.Sprintf("Error when sending message to topic %s with key: %s, value: %s with error:", topic, size(key), size(value)), thrown(err))
}
