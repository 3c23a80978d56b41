package delays

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/scenario/coordinators"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	// One job in badEvery fails at each of its deliveries.
	badEvery    = 1000
	badJobsLine = "gregor with bad jobs"
)

var jobShape = clients.Shape{Records: 100, ValueBytes: 100, Batches: 1, Partitions: 1}

// BadJobs compares a share group whose member releases some records again and again with a group that accepts all records.
// The longer backlog has more bad jobs than can wait in one partition at a time.
func BadJobs(b *suite.Bench) error {
	s, err := b.Tools.StartGregor(b.Dir)
	if err != nil {
		return err
	}
	defer s.Stop()
	if err := compareBadJobs(b, s, b.Backlog, b.Reps); err != nil {
		return err
	}
	if err := compareBadJobs(b, s, 10*b.Backlog, 1); err != nil {
		return err
	}
	b.Report.Note("One partition holds batches of %d records of %d B. The one member of a new share group fetches %d records at a time, and "+
		"takes no time for a job. It releases one record in %d at each delivery. The time ends when the last record has arrived, and "+
		"repeated deliveries do not count as records.", jobShape.Records, jobShape.ValueBytes, coordinators.ShareFetch, badEvery)
	return nil
}

func compareBadJobs(b *suite.Bench, s *brokers.Subject, backlog, reps int) error {
	batches := backlog / jobShape.Records
	records := int64(batches * jobShape.Records)
	b.Logf("scenario 42.4: a share group with bad jobs, on a backlog of %d records", records)
	p, err := b.NewTopicProducer(s, jobShape)
	if err != nil {
		return err
	}
	defer p.C.Close()
	if err := p.Run(batches); err != nil {
		return err
	}
	drain := func(process func(*kgo.Record)) func() (stats.Sample, error) {
		return func() (stats.Sample, error) {
			member, err := coordinators.NewQueueMember(b, s, p.L.Topic)
			if err != nil {
				return stats.Sample{}, err
			}
			defer member.Close()
			first, err := coordinators.TakeUpTo(member, 0, process)
			if err != nil {
				return stats.Sample{}, err
			}
			return s.Timed(records-first, func() error {
				_, err := coordinators.TakeUpTo(member, records-1, process)
				return err
			})
		}
	}
	all, err := b.TakeTurns([]suite.Trial{{Line: "gregor", Run: drain(coordinators.Accept)}, {Line: badJobsLine, Run: drain(releaseIfBad)}}, reps)
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("42.4 A share group with one bad job in %d, on a backlog of %d records", badEvery, records), "record", all)
	b.Report.GainAim(fmt.Sprintf("throughput with bad jobs against none, %d records", records), all, badJobsLine, "gregor", 0.8)
	return nil
}

func releaseIfBad(r *kgo.Record) {
	if r.Offset%badEvery == badEvery/2 {
		r.Ack(kgo.AckRelease)
	}
}
