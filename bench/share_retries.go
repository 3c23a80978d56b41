package main

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// One job in badEvery fails at each of its deliveries.
	badEvery    = 1000
	badJobsLine = "gregor with bad jobs"
)

var jobShape = shape{records: 100, valueBytes: 100, batches: 1, partitions: 1}

// badJobs compares a share group whose member releases some records again and again with a group that accepts all records.
// The longer backlog has more bad jobs than can wait in one partition at a time.
func (b *bench) badJobs() error {
	s, err := b.tools.startGregor(b.dir)
	if err != nil {
		return err
	}
	defer s.stop()
	if err := b.compareBadJobs(s, b.backlog, b.reps); err != nil {
		return err
	}
	if err := b.compareBadJobs(s, 10*b.backlog, 1); err != nil {
		return err
	}
	b.report.note("One partition holds batches of %d records of %d B. The one member of a new share group fetches %d records at a time, and "+
		"takes no time for a job. It releases one record in %d at each delivery. The time ends when the last record has arrived, and "+
		"repeated deliveries do not count as records.", jobShape.records, jobShape.valueBytes, shareFetch, badEvery)
	return nil
}

func (b *bench) compareBadJobs(s *subject, backlog, reps int) error {
	batches := backlog / jobShape.records
	records := int64(batches * jobShape.records)
	b.logf("scenario 42.4: a share group with bad jobs, on a backlog of %d records", records)
	p, err := b.newTopicProducer(s, jobShape)
	if err != nil {
		return err
	}
	defer p.c.close()
	if err := p.run(batches); err != nil {
		return err
	}
	drain := func(process func(*kgo.Record)) func() (sample, error) {
		return func() (sample, error) {
			member, err := b.newQueueMember(s, p.l.topic)
			if err != nil {
				return sample{}, err
			}
			defer member.Close()
			first, err := takeUpTo(member, 0, process)
			if err != nil {
				return sample{}, err
			}
			return s.timed(records-first, func() error {
				_, err := takeUpTo(member, records-1, process)
				return err
			})
		}
	}
	all, err := b.takeTurns([]trial{{"gregor", drain(accept)}, {badJobsLine, drain(releaseIfBad)}}, reps)
	if err != nil {
		return err
	}
	b.report.costs(fmt.Sprintf("42.4 A share group with one bad job in %d, on a backlog of %d records", badEvery, records), "record", all)
	b.report.gainAim(fmt.Sprintf("throughput with bad jobs against none, %d records", records), all, badJobsLine, "gregor", 0.8)
	return nil
}

func releaseIfBad(r *kgo.Record) {
	if r.Offset%badEvery == badEvery/2 {
		r.Ack(kgo.AckRelease)
	}
}
