package short

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
	"github.com/gregor-broker/gregor/internal/text"
)

// plan finds the offsets to copy, and checks both ends before anything is written. It creates a missing target.
func (c *copying) plan(ctx context.Context) (starts, ends map[cli.TopicPartition]int64, _ error) {
	source, err := c.source.connect(ctx)
	if err != nil {
		return nil, nil, err
	}
	defer source.Wire().Close()
	if err := c.source.describe(ctx, source); err != nil {
		return nil, nil, err
	}
	if starts, ends, err = c.findRange(ctx, source); err != nil {
		return nil, nil, cli.Refused(err)
	}
	target, err := c.target.connect(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("the target: %w", err)
	}
	defer target.Wire().Close()
	if err := c.prepareTarget(ctx, source, target); err != nil {
		return nil, nil, fmt.Errorf("the target: %w", err)
	}
	if err := c.checkFirstRecords(ctx, source, starts, ends); err != nil {
		return nil, nil, err
	}
	if err := c.placement.checkKept(maps.Keys(starts)); err != nil {
		return nil, nil, err
	}
	if err := c.checkRepetition(ctx, source, target, ends); err != nil {
		return nil, nil, fmt.Errorf("the target: %w", err)
	}
	return starts, ends, nil
}

func (c *copying) prepareTarget(ctx context.Context, source, admin *cli.Admin) error {
	if err := c.target.describe(ctx, admin); err != nil {
		return err
	}
	switch found := c.target.detail; {
	case errors.Is(found.Err, kerr.UnknownTopicOrPartition) && c.group != "": // a misspelt name must not move the group
		return fmt.Errorf("there is no topic %s, and -g creates none; to create it like the source, copy once with -n 0 in place of -g", c.target.topic)
	case errors.Is(found.Err, kerr.UnknownTopicOrPartition):
		if err := c.createTarget(ctx, source, admin); err != nil {
			return fmt.Errorf("%s does not exist, and cannot be created like the source: %w", c.target.topic, cli.Refused(err))
		}
	case found.Err != nil:
		return of(c.target.topic, found.Err)
	case c.target.topic != c.source.topic || c.target.cluster != c.source.cluster || found.ID != c.source.detail.ID:
	case c.follow:
		return errors.New("it is the source itself, so a copy with -f would never end; name another topic or --target-cluster")
	case !c.allowed.has(sameTopic):
		return c.allowed.reject(sameTopic, errors.New("it is the source itself; name another topic or --target-cluster"))
	}
	return c.checkTimestamps(ctx, source, admin)
}

// inheritedSettings decide which records a topic accepts and keeps.
var inheritedSettings = []string{
	"cleanup.policy", "retention.ms", "retention.bytes", "max.message.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms",
}

// createTarget gives the target the source's partitions, and those of inheritedSettings that somebody has set at the source, or that
// would differ in the target.
func (c *copying) createTarget(ctx context.Context, source, target *cli.Admin) error {
	settings, err := c.source.settings(ctx, source, inheritedSettings...)
	if err != nil {
		return fmt.Errorf("create it yourself, because the settings of the source cannot be read: %w", cli.Refused(err))
	}
	topic := requests.NewTopic{Topic: c.target.topic, NumPartitions: c.source.partitions, ReplicationFactor: -1}
	described := text.Count(int64(topic.NumPartitions), "partition")
	defaults := c.defaultsOf(ctx, target, topic)
	for _, s := range settings {
		// A broker also calls a value a default that comes from log.retention.hours in its file.
		if s.Value != nil && (s.Source != kmsg.ConfigSourceDefaultConfig || *s.Value != defaults[s.Name]) {
			topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: s.Name, Value: s.Value})
			described += fmt.Sprintf(", %s=%s", s.Name, *s.Value)
		}
	}
	changes, _, err := requests.CreateTopics(ctx, target, c.timeout, topic)
	for _, change := range changes {
		err = errors.Join(err, change.Err)
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(c.session.Err, "created %s with %s\n", c.target.topic, described)
	c.target.partitions, c.target.isNew = topic.NumPartitions, true
	return nil
}

// defaultsOf returns the settings that a new topic would have, or none if the cluster does not tell.
func (c *copying) defaultsOf(ctx context.Context, target *cli.Admin, topic requests.NewTopic) cli.TopicSettings {
	req := kmsg.NewPtrCreateTopicsRequest()
	req.TimeoutMillis, req.ValidateOnly, req.Topics = int32(c.timeout.Milliseconds()), true, []requests.NewTopic{topic}
	defaults := cli.TopicSettings{}
	if resp, err := req.RequestWith(ctx, target); err == nil && len(resp.Topics) == 1 {
		for _, s := range resp.Topics[0].Configs {
			if s.Value != nil {
				defaults[s.Name] = *s.Value
			}
		}
	}
	return defaults
}
