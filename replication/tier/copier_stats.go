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
	// ProducerRequests counts how often a follower on this broker has asked its leader for the state of the producers, and
	// ProducerErrors the requests that failed.
	ProducerRequests, ProducerErrors int64
}

// RetentionUse is the size of a tiered partition in percent of retention.bytes and of local.retention.bytes. Each is 0 without a limit.
type RetentionUse struct {
	Topic        string
	Partition    int32
	Total, Local int64
}

func (t *TopicCopies) add(more TopicCopies) {
	t.Objects, t.CopiedBytes, t.Errors = t.Objects+more.Objects, t.CopiedBytes+more.CopiedBytes, t.Errors+more.Errors
	t.BucketBytes, t.LagBytes, t.LagSegments = t.BucketBytes+more.BucketBytes, t.LagBytes+more.LagBytes, t.LagSegments+more.LagSegments
	t.ProducerRequests, t.ProducerErrors = t.ProducerRequests+more.ProducerRequests, t.ProducerErrors+more.ProducerErrors
}

// CopyStats has the figures of a broker.
type CopyStats struct {
	// All includes the counters of deleted topics.
	All    TopicCopies
	Topics map[string]TopicCopies
	// Uncopied is the longest time for which the copy of a partition has been due without catching up.
	Uncopied time.Duration
	// Retention has the tiered partitions that this broker leads.
	Retention []RetentionUse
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

// retentionUseOf returns the zero value unless the partition is tiered. It does no I/O, so the part of a segment that the bucket has
// counts twice.
func retentionUseOf(p *replication.Partition, led replication.Led) RetentionUse {
	if !led.Key.IsTiered() {
		return RetentionUse{}
	}
	percent := func(bytes, limit int64) int64 {
		if limit <= 0 {
			return 0
		}
		return bytes * 100 / limit
	}
	cfg := led.Log.Config()
	return RetentionUse{
		Topic: p.Topic(), Partition: p.TopicPartition().Partition,
		Total: percent(led.Key.Bytes+led.Log.BacklogFrom(led.Key.End).Bytes, cfg.RetentionBytes),
		Local: percent(led.Log.Size(), cfg.Remote.LocalRetentionBytes),
	}
}

func (c *Copier) countProducerRequest(topic metadata.ID, err error) {
	t := c.o.Image().TopicByID(topic)
	if t == nil {
		return
	}
	count := TopicCopies{ProducerRequests: 1}
	if err != nil {
		count.ProducerErrors = 1
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counters.add(t.Name, count)
}

// Stats returns the figures as of the last scans. It waits neither for a disk nor for the bucket.
func (c *Copier) Stats() CopyStats {
	now := c.o.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	sums := copyCounters{all: c.counters.all, topics: maps.Clone(c.counters.topics)}
	var uncopied time.Duration
	var retention []RetentionUse
	for p, part := range c.partitions {
		sums.add(p.Topic(), part.gauges)
		if part.retention.Topic != "" {
			retention = append(retention, part.retention)
		}
		if !part.dueSince.IsZero() {
			uncopied = max(uncopied, now.Sub(part.dueSince))
		}
	}
	return CopyStats{All: sums.all, Topics: sums.topics, Uncopied: uncopied, Retention: retention}
}

// noteBacklog sets uncopiedBytes. The caller holds Copier.mu.
func (part *partition) noteBacklog(led replication.Led, backlog int64) {
	switch {
	case !copies(led.Log.Config().Remote):
		part.uncopiedBytes = 0
	case part.series != nil:
		part.uncopiedBytes = max(backlog-part.series.storedBytes.Load(), 0)
	default:
		part.uncopiedBytes = backlog
	}
}

// UncopiedBytes returns the bytes that are in no object yet, as of the last scans: those of the partitions whose copy is due, and those
// of the partitions that wait for more records.
func (c *Copier) UncopiedBytes() (due, waiting int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, part := range c.partitions {
		if part.dueSince.IsZero() {
			waiting += part.uncopiedBytes
		} else {
			due += part.uncopiedBytes
		}
	}
	return due, waiting
}
