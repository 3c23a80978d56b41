package goclients

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/login"
)

// franzDurations are the options that a command can name, each with a duration.
var franzDurations = map[string]func(time.Duration) kgo.Opt{
	"ProduceRequestTimeout":  func(d time.Duration) kgo.Opt { return kgo.ProduceRequestTimeout(d) },
	"RequestTimeoutOverhead": kgo.RequestTimeoutOverhead,
	"MetadataMaxAge":         kgo.MetadataMaxAge,
	"DialTimeout":            kgo.DialTimeout,
}

// franzWarnings passes the warnings and errors of franz-go's log to a client.
type franzWarnings struct{ *client }

func (franzWarnings) Level() kgo.LogLevel { return kgo.LogLevelWarn }

func (w franzWarnings) Log(_ kgo.LogLevel, message string, keysAndValues ...any) {
	for i := 0; i+1 < len(keysAndValues); i += 2 {
		if keysAndValues[i] == "err" {
			message += fmt.Sprint(": ", keysAndValues[i+1])
		}
	}
	w.noteWarning(message)
}

func newFranz(ctx context.Context, c *client, options ...kgo.Opt) (*kgo.Client, error) {
	for _, setting := range c.settings {
		key, value, _ := strings.Cut(setting, "=")
		switch d, err := time.ParseDuration(value); {
		case setting == "acks=1":
			options = append(options, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
		case setting == "group.protocol=consumer":
			options = append(options, kgo.ServerSideBalancer())
		case setting == fromEarliest:
		case setting == fromLatest:
			options = append(options, kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()))
		case err == nil && franzDurations[key] != nil:
			options = append(options, franzDurations[key](d))
		default:
			return nil, unknownSetting(setting)
		}
	}
	return login.NewClient(append(options, kgo.WithContext(ctx), kgo.WithLogger(franzWarnings{c}), kgo.SeedBrokers(c.brokers...))...)
}

func produceFranz(ctx context.Context, c *client) error {
	cl, err := newFranz(ctx, c, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	defer cl.Close()
	return c.sendSteadily(ctx, func(partition int, value []byte, done func(error)) {
		cl.Produce(ctx, &kgo.Record{Topic: c.topic, Partition: int32(partition), Value: value}, func(_ *kgo.Record, err error) { done(err) })
	})
}

func consumeFranz(ctx context.Context, c *client) error {
	var options []kgo.Opt
	if group := c.argument; group != "-" {
		options = append(options, kgo.ConsumerGroup(group),
			kgo.OnPartitionsAssigned(func(context.Context, *kgo.Client, map[string][]int32) { c.noteAssignment() }))
	}
	return pollFranz(ctx, c, options...)
}

func shareFranz(ctx context.Context, c *client) error {
	return pollFranz(ctx, c, kgo.ShareGroup(c.argument))
}

func pollFranz(ctx context.Context, c *client, options ...kgo.Opt) error {
	if strings.HasPrefix(c.topic, "^") {
		options = append(options, kgo.ConsumeRegex())
	}
	cl, err := newFranz(ctx, c, append(options, kgo.ConsumeTopics(c.topic))...)
	if err != nil {
		return err
	}
	defer cl.Close()
	c.pausable.Store(&pausable{
		pause:     func(partitions map[string][]int32) { cl.PauseFetchPartitions(partitions) },
		resumeAll: func() { cl.ResumeFetchPartitions(cl.PauseFetchPartitions(nil)) },
	})
	for ctx.Err() == nil {
		fetches := cl.PollFetches(ctx)
		fetches.EachRecord(func(r *kgo.Record) { c.process(int(r.Partition), r.Offset, r.Value) })
		if err := fetches.Err(); err != nil {
			c.backOff(ctx, err)
		}
	}
	return nil
}
