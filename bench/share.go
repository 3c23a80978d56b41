package main

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	shareTopic = "queue"
	// shareFetch is the Java consumer's max.poll.records.
	shareFetch = 500
)

var shareShape = shape{records: 16, valueBytes: 1000, batches: 1, partitions: 1}

// shareBacklog measures a share group that takes and accepts all records of one long partition.
func (b *bench) shareBacklog() error {
	batches := b.backlog / shareShape.records
	records := int64(batches * shareShape.records)
	b.logf("scenario 22: a share group on a backlog of %d records", records)
	l, err := newLoad(shareTopic, shareShape)
	if err != nil {
		return err
	}
	var trials []trial
	for _, s := range b.brokers() {
		if err := s.fill(l, batches); err != nil {
			return err
		}
		defer s.deleteTopic(shareTopic) //nolint:errcheck // nothing depends on it
	}
	if err := b.warmUp(b.kafka, b.warmup, func() error { return b.drainQueues(b.kafka, records) }); err != nil {
		return err
	}
	for _, s := range b.brokers() {
		q, err := b.joinQueues(s)
		defer q.close()
		if err != nil {
			return err
		}
		trials = append(trials, trial{s.name, func() (sample, error) { return q.drainNext(records) }})
	}
	rows, err := b.takeTurns(trials, b.fewReps())
	if err != nil {
		return err
	}
	b.report.costs(fmt.Sprintf("22. A share group on a backlog of %d records", records), "record", rows)
	b.report.note("One partition holds batches of %d records of %d B. In each repetition, the one member of a new share group fetches "+
		"%d records at a time and accepts them.", shareShape.records, shareShape.valueBytes, shareFetch)
	b.report.ratioAim("share group on a backlog against Kafka", rows, "gregor", "kafka", (*series).cpuEach, 0.1)
	return nil
}

// queues are share groups of one member that have received their first records, and wait for their turn.
type queues struct {
	s       *subject
	members []*kgo.Client
	next    int
}

// joinQueues starts a group for each repetition. They start together, because a new member can wait
// a heartbeat interval for its assignment.
func (b *bench) joinQueues(s *subject) (*queues, error) {
	q := &queues{s: s}
	for range b.fewReps() {
		member, err := b.newQueueMember(s, shareTopic)
		if err != nil {
			return q, err
		}
		q.members = append(q.members, member)
	}
	for _, member := range q.members {
		if _, err := takeUpTo(member, 0, accept); err != nil {
			return q, fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return q, nil
}

// newQueueMember returns the only member of a new share group, which begins at the topic's start.
func (b *bench) newQueueMember(s *subject, topic string) (*kgo.Client, error) {
	b.topics++
	group := fmt.Sprintf("queue-%d", b.topics)
	if err := s.configure(kmsg.ConfigResourceTypeGroupConfig, group, "share.auto.offset.reset=earliest"); err != nil {
		return nil, err
	}
	return kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.ShareGroup(group), kgo.ConsumeTopics(topic),
		kgo.ShareMaxRecords(shareFetch), kgo.DisableClientMetrics())
}

// drainNext lets the next group take the rest of the records.
func (q *queues) drainNext(records int64) (sample, error) {
	member := q.members[q.next]
	q.next++
	var taken int64
	m, err := q.s.timed(0, func() (err error) {
		taken, err = takeUpTo(member, records-1, accept)
		return err
	})
	m.amount = taken
	return m, err
}

func (q *queues) close() {
	for _, member := range q.members {
		member.Close()
	}
}

func (b *bench) drainQueues(s *subject, records int64) error {
	q, err := b.joinQueues(s)
	defer q.close()
	for err == nil && q.next < len(q.members) {
		_, err = q.drainNext(records)
	}
	return err
}

// takeUpTo polls until the member has received the record at an offset or a later one, and returns
// the number of records. Each poll accepts those records of the poll before that process has not acknowledged.
func takeUpTo(member *kgo.Client, offset int64, process func(*kgo.Record)) (taken int64, err error) {
	ctx, cancel := withTimeout()
	defer cancel()
	for last := int64(-1); last < offset; {
		fetches := member.PollFetches(ctx)
		if err := cmp.Or(fetches.Err(), ctx.Err()); err != nil {
			return taken, fmt.Errorf("share group at offset %d: %w", last, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			process(r)
			taken, last = taken+1, max(last, r.Offset)
		})
	}
	return taken, nil
}

// accept leaves a record to the next poll.
func accept(*kgo.Record) {}
