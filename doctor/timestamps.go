package doctor

import (
	"context"
	"time"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/metadata"
)

// checkTimestamps finds producers that send seconds instead of milliseconds. It looks at one partition of each topic, because
// the first look at a log can read its time index.
func (e *exam) checkTimestamps(context.Context) {
	now, seen := e.Now(), map[string]bool{}
	for _, log := range e.Logs.Logs() {
		topic := log.TopicPartition().Topic
		if c := log.Config(); seen[topic] || !c.Delete || c.RetentionMs < 0 {
			continue
		}
		age, hasRecords := log.AgeOfEndMs(now, 0)
		if seen[topic] = hasRecords; hasRecords && time.UnixMilli(now.UnixMilli()-age).UTC().Year() == 1970 {
			e.report(diagnosis.Warning, "client-error", "The newest records of %s have timestamps in 1970, so retention deletes them at its next check", topic).
				ofKind(kindOldTimestamps).about(metadata.ACLTopic, topic).
				cure("Let the producer send milliseconds instead of seconds, or set message.timestamp.type=LogAppendTime. " + rejectedRecords)
		}
	}
}
