package main

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// busyRate is how many requests a second keep the broker busy beside a flow.
	busyRate = 2000
	// appendTime is what a topic with a delay has to do, apart from waiting.
	appendTime = "message.timestamp.type=LogAppendTime"
	// The lines of the tables, beside "gregor", which has no delay.
	delayedLine, appendTimeLine = "gregor with a delay", "gregor with LogAppendTime"
)

// delaySizes are the sizes of the scenarios with a delay.
type delaySizes struct{ partitions, waiting int }

// delayOf returns the topic setting for a delay.
func delayOf(d time.Duration) string { return fmt.Sprint("delivery.delay.ms=", d.Milliseconds()) }

// delayedLateness measures how long after its due time a record reaches a consumer that waits for it.
func (b *bench) delayedLateness() error {
	b.logf("scenario 42.1: lateness with %d delayed partitions", b.delayed.partitions)
	s, err := b.tools.startGregor(b.dir)
	if err != nil {
		return err
	}
	defer s.stop()
	delay := (b.latencyTime / 3).Truncate(time.Millisecond)
	rows := [][]string{{"", "records", "least, ms", "p50, ms", "p99, ms", "most, ms"}}
	for _, v := range []struct {
		line, config string
		delay        time.Duration
	}{{"gregor", appendTime, 0}, {delayedLine, delayOf(delay), delay}} {
		ages, err := b.agesBesideLoad(s, v.config, v.delay)
		if err != nil {
			return err
		}
		slices.Sort(ages)
		late := func(q float64) float64 { return (quantile(ages, q) - float64(v.delay.Microseconds())) / 1e3 }
		row := []string{v.line, fmt.Sprint(len(ages))}
		for _, q := range []float64{0, 0.5, 0.99, 1} {
			row = append(row, fmt.Sprintf("%.1f", late(q)))
		}
		rows = append(rows, row)
		if v.delay > 0 {
			early, _ := slices.BinarySearch(ages, v.delay)
			b.report.aim("delayed records that arrive early", float64(early), 0)
			b.report.aim("lateness of a delayed record at p99, ms", late(0.99), 20)
		}
	}
	b.report.section(fmt.Sprintf("42.1 Lateness of records in %d partitions with a delay of %s", b.delayed.partitions, delay), rows...)
	b.report.note("%s Another topic gets %d batches/s of %d KB meanwhile. Lateness is the time from a record's append time plus the delay to "+
		"the return of the poll. The append time is rounded down to a millisecond.", describeFlow(), busyRate, shareShape.records)
	return nil
}

// agesBesideLoad returns how long after its append each record of a flow has arrived, while another topic gets bulk writes.
func (b *bench) agesBesideLoad(s *subject, config string, delay time.Duration) ([]time.Duration, error) {
	f, err := b.startFlow(s, b.delayed.partitions, config)
	if err != nil {
		return nil, err
	}
	defer f.close()
	busy, err := b.newTopicProducer(s, shareShape)
	if err != nil {
		return nil, err
	}
	defer busy.c.close()
	length := time.Duration(b.fewReps()) * b.latencyTime
	busyEnded := make(chan error, 1)
	go func() {
		_, err := busy.paced(busyRate, length+delay)
		busyEnded <- err
	}()
	ages, err := f.run(length)
	return ages, errors.Join(err, <-busyEnded, s.deleteTopic(busy.l.topic))
}

// delayedCosts compares the broker's CPU time with and without a delay, for writes, for reads, and for both at a steady rate.
func (b *bench) delayedCosts() error {
	b.logf("scenario 42.3: CPU time with a delay")
	s, err := b.tools.startGregor(b.dir)
	if err != nil {
		return err
	}
	defer s.stop()
	// The delay is short, because the turn of a flow includes the wait for its last record.
	topics := []topicOn{{"gregor", s, nil}, {appendTimeLine, s, []string{appendTime}}, {delayedLine, s, []string{delayOf(b.latencyTime / 30)}}}
	if b.tools.baseline != "" {
		baseline, err := b.tools.start("baseline", b.dir)
		if err != nil {
			return err
		}
		defer baseline.stop()
		topics = append(topics, topicOn{"baseline", baseline, nil})
	}
	for _, measure := range []func([]topicOn) error{b.delayedProduce, b.delayedFetch, b.delayedFlow} {
		if err := measure(topics); err != nil {
			return err
		}
	}
	return nil
}

// topicOn is a line of a table: a broker, and the settings of its topic.
type topicOn struct {
	line    string
	s       *subject
	configs []string
}

func (r *report) delayAims(what string, all []*series, cost func(*series) spread) {
	r.ratioAim(what+" with a delay against none", all, delayedLine, "gregor", cost, 1.1)
	r.ratioAim(what+" without a delay against the baseline", all, "gregor", "baseline", cost, 1.05)
}

func (b *bench) delayedProduce(topics []topicOn) error {
	bulk := bulkShapes[1]
	var cs []contender
	for _, t := range topics {
		cs = append(cs, b.producing(t.line, t.s, bulk.shape, b.size, t.configs...))
	}
	all, err := b.interleave(cs, b.reps, false)
	if err != nil {
		return err
	}
	b.report.table("42.3 Bulk produce with a delay: "+bulk.name, "GB", all)
	b.report.delayAims("bulk produce", all, (*series).cpuPerGB)
	return nil
}

func (b *bench) delayedFetch(topics []topicOn) error {
	sh := bulkShapes[1].shape
	var cs []contender
	for _, t := range topics {
		p, err := b.newTopicProducer(t.s, sh, t.configs...)
		if err != nil {
			return err
		}
		defer p.c.close()
		defer t.s.deleteTopic(p.l.topic) //nolint:errcheck // nothing depends on it
		n := max(int(b.size/p.l.plainBytes), 8)
		fetch := func() error {
			_, err := fetchAll(t.s, p.l, int64(n*sh.records), megabyte, 1)
			return err
		}
		if err := p.run(n); err != nil {
			return err
		}
		if err := fetch(); err != nil { // ends when all records are due
			return err
		}
		cs = append(cs, contender{t.line, t.s, func(timed func(int64, func() error) error) error {
			time.Sleep(b.waits.settle)
			return timed(int64(n)*p.l.wireBytes, fetch)
		}})
	}
	all, err := b.interleave(cs, b.reps, false)
	if err != nil {
		return err
	}
	b.report.table("42.3 Catch-up fetch of due records: 1 MiB of each of 6 partitions", "GB", all)
	b.report.delayAims("catch-up fetch", all, (*series).cpuPerGB)
	return nil
}

func (b *bench) delayedFlow(topics []topicOn) error {
	partitions := max(b.delayed.partitions/10, flowConsumers)
	var trials []trial
	for _, t := range topics {
		trials = append(trials, trial{t.line, func() (sample, error) {
			f, err := b.startFlow(t.s, partitions, t.configs...)
			if err != nil {
				return sample{}, err
			}
			defer f.close()
			var ages []time.Duration
			m, err := t.s.timed(0, func() (err error) {
				ages, err = f.run(b.latencyTime)
				return err
			})
			m.amount = int64(len(ages))
			return m, err
		}})
	}
	all, err := b.takeTurns(trials, b.fewReps())
	if err != nil {
		return err
	}
	b.report.costs(fmt.Sprintf("42.3 Small records in %d partitions, with consumers that wait for them", partitions), "record", all)
	b.report.note("%s", describeFlow())
	b.report.delayAims("produce and fetch of small records", all, (*series).cpuEach)
	return nil
}

// newTopicProducer creates a topic, and returns a producer for it.
func (b *bench) newTopicProducer(s *subject, sh shape, configs ...string) (*producer, error) {
	b.topics++
	l, err := newLoad(fmt.Sprint("topic-", b.topics), sh)
	if err != nil {
		return nil, err
	}
	if err := s.createTopic(l.topic, int32(sh.partitions), configs...); err != nil {
		return nil, err
	}
	return newProducer(s, l)
}
