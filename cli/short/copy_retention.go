package short

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/cli"
)

const expiredAdvice = "raise retention.ms, leave the old records out with --from or a reset of the group, or add --new-timestamps"

// checkTimestamps rejects a target that would replace the timestamps, and sets c.retention.
func (c *copying) checkTimestamps(ctx context.Context, source, target *cli.Admin) error {
	if c.newTimestamps {
		return nil
	}
	settings, err := c.target.timeSettings(ctx, target)
	isHidden := errors.Is(err, kerr.TopicAuthorizationFailed)
	switch {
	case c.target.isNew && (isHidden || errors.Is(err, kerr.UnknownTopicOrPartition)):
		return nil // it has the source's retention
	case isHidden:
		return c.allowed.reject(expiredRecords, fmt.Errorf("the settings of %s cannot be read, so it may replace the timestamps, "+
			"or delete old records within minutes; get the permission DescribeConfigs, or add --new-timestamps", c.target.topic))
	case err != nil:
		return cli.Refused(err)
	case settings["message.timestamp.type"] == "LogAppendTime":
		return fmt.Errorf("%s would replace the timestamps, because it has a delay or message.timestamp.type=LogAppendTime; add --new-timestamps", c.target.topic)
	}
	// Whole segments expire, so any topic has records that are older than its retention. These last as long in a target that keeps as
	// much, if the newer records of their segments come along.
	takesNewer := c.search == nil && c.to == "" && c.most < 0 && c.source.partitions == c.target.partitions
	ofSource, _ := c.source.timeSettings(ctx, source) // if they are hidden, the source may keep records for ever
	if kept := ofSource.RetentionMs(); !c.allowed.has(expiredRecords) && (!takesNewer || kept == 0 || kept > settings.RetentionMs()) {
		c.retention = settings.TimestampRetention()
	}
	return nil
}

func (e *copyEnd) timeSettings(ctx context.Context, admin *cli.Admin) (cli.TopicSettings, error) {
	found, err := e.settings(ctx, admin, "message.timestamp.type", "cleanup.policy", "retention.ms")
	settings := cli.TopicSettings{}
	for _, s := range found {
		if s.Value != nil {
			settings[s.Name] = *s.Value
		}
	}
	return settings, err
}

// checkFirstRecords finds expired records before anything is written, so that a second run repeats nothing. check finds those whose
// timestamps are out of order, and those of a search.
func (c *copying) checkFirstRecords(ctx context.Context, source *cli.Admin, starts, ends map[cli.TopicPartition]int64) error {
	if c.retention == 0 || c.search != nil || c.most == 0 {
		return nil
	}
	all := slices.SortedFunc(maps.Keys(ends), cli.TopicPartition.Compare)
	sinceEver, err := source.OffsetsAt(ctx, all, 0)
	sinceExpiry, noKept := source.OffsetsAt(ctx, all, max(0, c.began.Add(-c.retention).UnixMilli()))
	if err := cmp.Or(err, noKept, sinceExpiry.DependingOn(sinceEver).Err()); err != nil {
		return cli.Refused(err)
	}
	oldest, kept := sinceEver.Known(), sinceExpiry.Known()
	for _, tp := range all {
		first, hasRecords := oldest[tp]
		expiredEnd, keepsSome := kept[tp]
		if !keepsSome {
			expiredEnd = ends[tp]
		}
		if hasRecords && max(first, starts[tp]) < min(expiredEnd, ends[tp]) {
			return c.allowed.reject(expiredRecords, fmt.Errorf("%s has records that are older than the %s for which %s keeps records, "+
				"so the broker may delete them within minutes; %s", tp, roughAge(c.retention.Milliseconds()), c.target.topic, expiredAdvice))
		}
	}
	return nil
}

// checkAge counts from the start of the command, as --from does, unless the copy follows.
func (c *copying) checkAge(timestamp time.Time) error {
	now := c.began
	if c.follow && c.retention > 0 {
		now = time.Now()
	}
	return c.allowed.checkAge(c.target.topic, c.retention, timestamp, now, expiredAdvice)
}
