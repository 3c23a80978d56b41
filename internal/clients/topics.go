package clients

import (
	"maps"
	"time"
)

// TopicsPath is the route that serves a TopicReport.
const TopicsPath = "/clients/topics"

// TopicReport says when the topics were last used, by any principal.
type TopicReport struct {
	Topics []TopicUse `json:"topics"`
	// ObservedMs is the time for which all responding brokers have been running.
	ObservedMs int64 `json:"observedMs"`
	// Missing brokers may know of later use.
	Missing []Missing `json:"missing"`
}

// TopicUse has the ages of a topic's last record, offset commit and fetch. An age is nil if no such use is known.
type TopicUse struct {
	Topic       string `json:"topic"`
	WrittenMs   *int64 `json:"writtenMs"`
	CommittedMs *int64 `json:"committedMs"`
	ReadMs      *int64 `json:"readMs"`
	// ObservedMs is the time within which a fetch would have been noticed.
	ObservedMs int64 `json:"observedMs"`
}

// UsedWithin reports whether the topic may have been used within a period. A topic that is younger than the period counts as used.
func (u TopicUse) UsedWithin(period time.Duration) bool {
	age := Younger(u.WrittenMs, Younger(u.CommittedMs, u.ReadMs))
	return *Younger(age, &u.ObservedMs) < period.Milliseconds()
}

// Younger returns the lower of two ages, of which each may be nil.
func Younger(a, b *int64) *int64 {
	if a == nil || b != nil && *b < *a {
		return b
	}
	return a
}

// topicTimes are kept apart from the rows, so that a full table forgets no use of a topic.
type topicTimes struct{ known, written, read time.Time }

func (t *Table) timesOf(topic string, now time.Time) *topicTimes {
	if t.topics[topic] == nil {
		t.topics[topic] = &topicTimes{known: now}
	}
	return t.topics[topic]
}

func (t *Table) noteTopic(c *counter, now time.Time) {
	switch {
	case c.verb == Reads: // also without a count, because incremental fetches omit idle partitions
		t.timesOf(c.object, now).read = now
	case c.verb == Writes && c.count > 0:
		t.timesOf(c.object, now).written = now
	}
}

// KeepTopics begins to observe new topics, and forgets those that are not in the set.
func (t *Table) KeepTopics(existing map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.now()
	for topic := range existing {
		t.timesOf(topic, now)
	}
	maps.DeleteFunc(t.topics, func(topic string, times *topicTimes) bool {
		mayBeNewerThanSet := now.Sub(times.known) < time.Second
		return !existing[topic] && topic != Other && !mayBeNewerThanSet
	})
}

// Topics returns the writes and reads that this broker has seen, by topic.
func (t *Table) Topics() map[string]TopicUse {
	t.mu.Lock()
	defer t.mu.Unlock()
	now := t.refresh()
	age := func(at time.Time) *int64 {
		if at.IsZero() {
			return nil
		}
		return new(max(0, now.Sub(at).Milliseconds()))
	}
	overflow := age(t.timesOf(Other, now).read) // a full meter may have read any topic
	uses := make(map[string]TopicUse, len(t.topics))
	for topic, times := range t.topics {
		uses[topic] = TopicUse{Topic: topic, WrittenMs: age(times.written), ReadMs: age(times.read), ObservedMs: *Younger(age(times.known), overflow)}
	}
	delete(uses, Other)
	return uses
}
