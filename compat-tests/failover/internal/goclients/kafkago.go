package goclients

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/segmentio/kafka-go"
	"github.com/segmentio/kafka-go/sasl/scram"

	"github.com/gregor-broker/gregor/compat-tests/login"
)

// kafkaGoDialer has kafka-go's defaults, and the run's login.
func kafkaGoDialer() (dialer kafka.Dialer, err error) {
	dialer = *kafka.DefaultDialer
	if l := login.Current(); l != nil {
		if dialer.TLS, err = login.TLS(); err == nil {
			dialer.SASLMechanism, err = scram.Mechanism(scram.SHA512, l.User, l.Password)
		}
	}
	return dialer, err
}

func kafkaGoWarnings(c *client) kafka.LoggerFunc {
	return func(format string, args ...any) { c.noteWarning(fmt.Sprintf(format, args...)) }
}

func produceKafkaGo(ctx context.Context, c *client) error {
	dialer, err := kafkaGoDialer()
	if err != nil {
		return err
	}
	// Writers share the default transport, and so its connections and metadata. Each of these writers stands for a process.
	transport := &kafka.Transport{Dial: kafka.DefaultTransport.(*kafka.Transport).Dial, TLS: dialer.TLS, SASL: dialer.SASLMechanism}
	defer transport.CloseIdleConnections()
	w := &kafka.Writer{
		Addr: kafka.TCP(c.brokers...), Topic: c.topic, Transport: transport, ErrorLogger: kafkaGoWarnings(c),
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
	dialer, err := kafkaGoDialer()
	if err != nil {
		return err
	}
	start := kafka.FirstOffset
	if slices.Contains(c.settings, fromLatest) {
		start = kafka.LastOffset
	}
	r := kafka.NewReader(kafka.ReaderConfig{
		Brokers: c.brokers, Topic: c.topic, GroupID: c.argument, Dialer: &dialer, ErrorLogger: kafkaGoWarnings(c), StartOffset: start,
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
			c.process(m.Partition, m.Offset, m.Value)
			err = r.CommitMessages(ctx, m)
		}
		if err != nil {
			c.backOff(ctx, err)
		}
	}
	return r.Close()
}
