package goclients

import (
	"context"
	"strings"

	"github.com/segmentio/kafka-go"

	"github.com/gregor-broker/gregor/compat-tests/failover/internal/score"
)

func produceKafkaGo(ctx context.Context, c *client) error {
	// Writers share the default transport, and so its connections and metadata. Each of these writers stands for a process.
	transport := &kafka.Transport{Dial: kafka.DefaultTransport.(*kafka.Transport).Dial}
	defer transport.CloseIdleConnections()
	w := &kafka.Writer{
		Addr: kafka.TCP(c.brokers...), Topic: c.topic, Transport: transport,
		Balancer: kafka.BalancerFunc(func(m kafka.Message, _ ...int) int { return m.Partition }),
		Async:    true, // otherwise each call would wait a second for its batch to fill
		Completion: func(messages []kafka.Message, err error) {
			for _, m := range messages {
				m.WriterData.(func(error))(err)
			}
		},
	}
	defer w.Close()
	for _, setting := range c.settings {
		if setting != "acks=1" {
			return unknownSetting(setting)
		}
		w.RequiredAcks = kafka.RequireOne
	}
	return c.sendSteadily(ctx, func(partition int, value []byte, done func(error)) {
		if err := w.WriteMessages(ctx, kafka.Message{Partition: partition, Value: value, WriterData: done}); err != nil {
			done(err)
		}
	})
}

func consumeKafkaGo(ctx context.Context, c *client) error {
	r := kafka.NewReader(kafka.ReaderConfig{
		Brokers: c.brokers, Topic: c.topic, GroupID: c.argument,
		Logger: kafka.LoggerFunc(func(format string, _ ...any) { // a Reader has no callback for assignments
			if strings.HasPrefix(format, "subscribed to topics and partitions") {
				c.noteAssignment()
			}
		}),
	})
	for ctx.Err() == nil {
		// ReadMessage would drop a record whose commit fails.
		m, err := r.FetchMessage(ctx)
		if err == nil {
			c.note(score.Read, m.Partition, m.Offset, string(m.Value))
			err = r.CommitMessages(ctx, m)
		}
		if err != nil {
			c.backOff(ctx, err)
		}
	}
	return r.Close()
}
