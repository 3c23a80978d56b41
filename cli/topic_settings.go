package cli

import (
	"math"
	"strings"
	"time"
)

// TopicSettings are a topic's settings by their names.
type TopicSettings map[string]string

// RetentionMs is retention.ms, or 0 if it is unknown, or if the topic deletes no record for its age.
func (s TopicSettings) RetentionMs() int64 {
	ms, err := Properties(s).Number("retention.ms", -1)
	if err != nil || ms <= 0 || ms >= math.MaxInt64/int64(time.Millisecond) || !strings.Contains(s["cleanup.policy"], "delete") {
		return 0
	}
	return ms
}

// IsCompacted is false if cleanup.policy is unknown.
func (s TopicSettings) IsCompacted() bool { return strings.Contains(s["cleanup.policy"], "compact") }

// TimestampRetention is the age of a producer's timestamp from which the topic may delete its record, or 0.
func (s TopicSettings) TimestampRetention() time.Duration {
	if s["message.timestamp.type"] == "LogAppendTime" {
		return 0
	}
	return time.Duration(s.RetentionMs()) * time.Millisecond
}
