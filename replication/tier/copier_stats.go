package tier

import (
	"maps"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication"
)

// TopicCopies has the figures of the partitions of a topic that this broker leads.
type TopicCopies struct {
	// Objects and CopiedBytes count what was stored, and Errors the failed attempts to copy or to expire.
	Objects, CopiedBytes, Errors int64
	// BucketBytes is what the bucket has. LagBytes and LagSegments are the sealed segments that it lacks.
	BucketBytes, LagBytes, LagSegments int64
}

func (t *TopicCopies) add(more TopicCopies) {
	t.Objects, t.CopiedBytes, t.Errors = t.Objects+more.Objects, t.CopiedBytes+more.CopiedBytes, t.Errors+more.Errors
	t.BucketBytes, t.LagBytes, t.LagSegments = t.BucketBytes+more.BucketBytes, t.LagBytes+more.LagBytes, t.LagSegments+more.LagSegments
}

// CopyStats has the figures of a broker.
type CopyStats struct {
	// All includes the counters of deleted topics.
	All    TopicCopies
	Topics map[string]TopicCopies
	// Uncopied is the longest time for which the copy of a partition has been due without catching up.
	Uncopied time.Duration
}

type copyCounters struct {
	all    TopicCopies
	topics map[string]TopicCopies
}

func (c *copyCounters) add(topic string, more TopicCopies) {
	if c.topics == nil {
		c.topics = map[string]TopicCopies{}
	}
	sum := c.topics[topic]
	sum.add(more)
	c.topics[topic] = sum
	c.all.add(more)
}

func (c *copyCounters) forgetDeleted(img *metadata.Image) {
	maps.DeleteFunc(c.topics, func(topic string, _ TopicCopies) bool { return img.Topic(topic) == nil })
}

func gaugesOf(led replication.Led) (t TopicCopies) {
	if led.Key != nil {
		t.BucketBytes = led.Key.Bytes
	}
	if copies(led.Log.Config().Remote) {
		backlog := led.Log.BacklogFrom(copiedTo(led))
		t.LagBytes, t.LagSegments = backlog.SealedBytes, int64(backlog.Sealed)
	}
	return t
}

// Stats returns the figures as of the last scans. It waits neither for a disk nor for the bucket.
func (c *Copier) Stats() CopyStats {
	now := c.o.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	sums := copyCounters{all: c.counters.all, topics: maps.Clone(c.counters.topics)}
	var uncopied time.Duration
	for p, part := range c.partitions {
		sums.add(p.Topic(), part.gauges)
		if !part.dueSince.IsZero() {
			uncopied = max(uncopied, now.Sub(part.dueSince))
		}
	}
	return CopyStats{All: sums.all, Topics: sums.topics, Uncopied: uncopied}
}
