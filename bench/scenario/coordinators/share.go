package coordinators

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	shareTopic = "queue"
	// ShareFetch is the Java consumer's max.poll.records.
	ShareFetch = 500
)

// ShareBacklog measures a share group that takes and accepts all records of one long partition.
func ShareBacklog(b *suite.Bench) error {
	batches := b.Backlog / clients.ShareShape.Records
	records := int64(batches * clients.ShareShape.Records)
	b.Logf("scenario 22: a share group on a backlog of %d records", records)
	l, err := clients.NewLoad(shareTopic, clients.ShareShape)
	if err != nil {
		return err
	}
	var trials []suite.Trial
	for _, s := range b.Brokers() {
		if err := clients.Fill(s, l, batches); err != nil {
			return err
		}
		defer s.DeleteTopic(shareTopic) //nolint:errcheck // nothing depends on it
	}
	if err := b.WarmUp(b.Kafka, b.Warmup, func() error { return drainQueues(b, b.Kafka, records) }); err != nil {
		return err
	}
	for _, s := range b.Brokers() {
		q, err := joinQueues(b, s)
		defer q.close()
		if err != nil {
			return err
		}
		trials = append(trials, suite.Trial{Line: s.Name, Run: func() (stats.Sample, error) { return q.drainNext(records) }})
	}
	rows, err := b.TakeTurns(trials, b.FewReps())
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("22. A share group on a backlog of %d records", records), "record", rows)
	b.Report.Note("One partition holds batches of %d records of %d B. In each repetition, the one member of a new share group fetches "+
		"%d records at a time and accepts them.", clients.ShareShape.Records, clients.ShareShape.ValueBytes, ShareFetch)
	b.Report.RatioAim("share group on a backlog against Kafka", rows, "gregor", "kafka", (*stats.Series).CPUEach, 0.1)
	return nil
}

// queues are share groups of one member that have received their first records, and wait for their turn.
type queues struct {
	s       *brokers.Subject
	members []*kgo.Client
	next    int
}

// joinQueues starts a group for each repetition. They start together, because a new member can wait
// a heartbeat interval for its assignment.
func joinQueues(b *suite.Bench, s *brokers.Subject) (*queues, error) {
	q := &queues{s: s}
	for range b.FewReps() {
		member, err := NewQueueMember(b, s, shareTopic)
		if err != nil {
			return q, err
		}
		q.members = append(q.members, member)
	}
	for _, member := range q.members {
		if _, err := TakeUpTo(member, 0, Accept); err != nil {
			return q, fmt.Errorf("%s: %w", s.Name, err)
		}
	}
	return q, nil
}

// NewQueueMember returns the only member of a new share group, which begins at the topic's start.
func NewQueueMember(b *suite.Bench, s *brokers.Subject, topic string) (*kgo.Client, error) {
	b.Topics++
	group := fmt.Sprintf("queue-%d", b.Topics)
	if err := s.Configure(kmsg.ConfigResourceTypeGroupConfig, group, "share.auto.offset.reset=earliest"); err != nil {
		return nil, err
	}
	return kgo.NewClient(kgo.SeedBrokers(s.Addr), kgo.ShareGroup(group), kgo.ConsumeTopics(topic),
		kgo.ShareMaxRecords(ShareFetch), kgo.DisableClientMetrics())
}

// drainNext lets the next group take the rest of the records.
func (q *queues) drainNext(records int64) (stats.Sample, error) {
	member := q.members[q.next]
	q.next++
	var taken int64
	m, err := q.s.Timed(0, func() (err error) {
		taken, err = TakeUpTo(member, records-1, Accept)
		return err
	})
	m.Amount = taken
	return m, err
}

func (q *queues) close() {
	for _, member := range q.members {
		member.Close()
	}
}

func drainQueues(b *suite.Bench, s *brokers.Subject, records int64) error {
	q, err := joinQueues(b, s)
	defer q.close()
	for err == nil && q.next < len(q.members) {
		_, err = q.drainNext(records)
	}
	return err
}

// TakeUpTo polls until the member has received the record at an offset or a later one, and returns
// the number of records. Each poll accepts those records of the poll before that process has not acknowledged.
func TakeUpTo(member *kgo.Client, offset int64, process func(*kgo.Record)) (taken int64, err error) {
	ctx, cancel := brokers.WithTimeout()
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

// Accept leaves a record to the next poll.
func Accept(*kgo.Record) {}
