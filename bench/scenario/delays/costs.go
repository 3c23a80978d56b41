package delays

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	// busyRate is how many requests a second keep the broker busy beside a flow.
	busyRate = 2000
	// appendTime is what a topic with a delay has to do, apart from waiting.
	appendTime = "message.timestamp.type=LogAppendTime"
	// The lines of the tables, beside "gregor", which has no delay.
	delayedLine, appendTimeLine = "gregor with a delay", "gregor with LogAppendTime"
)

// delayOf returns the topic setting for a delay.
func delayOf(d time.Duration) string { return fmt.Sprint("delivery.delay.ms=", d.Milliseconds()) }

// Lateness measures how long after its due time a record reaches a consumer that waits for it.
func Lateness(b *suite.Bench) error {
	b.Logf("scenario 42.1: lateness with %d delayed partitions", b.Delayed.Partitions)
	s, err := b.Tools.StartGregor(b.Dir)
	if err != nil {
		return err
	}
	defer s.Stop()
	delay := (b.LatencyTime / 3).Truncate(time.Millisecond)
	rows := [][]string{{"", "records", "least, ms", "p50, ms", "p99, ms", "most, ms"}}
	for _, v := range []struct {
		line, config string
		delay        time.Duration
	}{{"gregor", appendTime, 0}, {delayedLine, delayOf(delay), delay}} {
		ages, err := agesBesideLoad(b, s, v.config, v.delay)
		if err != nil {
			return err
		}
		slices.Sort(ages)
		late := func(q float64) float64 { return (stats.Quantile(ages, q) - float64(v.delay.Microseconds())) / 1e3 }
		row := []string{v.line, fmt.Sprint(len(ages))}
		for _, q := range []float64{0, 0.5, 0.99, 1} {
			row = append(row, fmt.Sprintf("%.1f", late(q)))
		}
		rows = append(rows, row)
		if v.delay > 0 {
			early, _ := slices.BinarySearch(ages, v.delay)
			b.Report.Aim("delayed records that arrive early", float64(early), 0)
			b.Report.Aim("lateness of a delayed record at p99, ms", late(0.99), 20)
		}
	}
	b.Report.Section(fmt.Sprintf("42.1 Lateness of records in %d partitions with a delay of %s", b.Delayed.Partitions, delay), rows...)
	b.Report.Note("%s Another topic gets %d batches/s of %d KB meanwhile. Lateness is the time from a record's append time plus the delay to "+
		"the return of the poll. The append time is rounded down to a millisecond.", describeFlow(), busyRate, clients.ShareShape.Records)
	return nil
}

// agesBesideLoad returns how long after its append each record of a flow has arrived, while another topic gets bulk writes.
func agesBesideLoad(b *suite.Bench, s *brokers.Subject, config string, delay time.Duration) ([]time.Duration, error) {
	f, err := startFlow(b, s, b.Delayed.Partitions, config)
	if err != nil {
		return nil, err
	}
	defer f.close()
	busy, err := b.NewTopicProducer(s, clients.ShareShape)
	if err != nil {
		return nil, err
	}
	defer busy.C.Close()
	length := time.Duration(b.FewReps()) * b.LatencyTime
	busyEnded := make(chan error, 1)
	go func() {
		_, err := busy.Paced(busyRate, length+delay)
		busyEnded <- err
	}()
	ages, err := f.run(length)
	return ages, errors.Join(err, <-busyEnded, s.DeleteTopic(busy.L.Topic))
}

// Costs compares the broker's CPU time with and without a delay, for writes, for reads, and for both at a steady rate.
func Costs(b *suite.Bench) error {
	b.Logf("scenario 42.3: CPU time with a delay")
	s, err := b.Tools.StartGregor(b.Dir)
	if err != nil {
		return err
	}
	defer s.Stop()
	// The delay is short, because the turn of a flow includes the wait for its last record.
	topics := []topicOn{{"gregor", s, nil}, {appendTimeLine, s, []string{appendTime}}, {delayedLine, s, []string{delayOf(b.LatencyTime / 30)}}}
	if b.Tools.Baseline != "" {
		baseline, err := b.Tools.Start("baseline", b.Dir)
		if err != nil {
			return err
		}
		defer baseline.Stop()
		topics = append(topics, topicOn{"baseline", baseline, nil})
	}
	for _, measure := range []func(*suite.Bench, []topicOn) error{delayedProduce, delayedFetch, delayedFlow} {
		if err := measure(b, topics); err != nil {
			return err
		}
	}
	return nil
}

// topicOn is a line of a table: a broker, and the settings of its topic.
type topicOn struct {
	line    string
	s       *brokers.Subject
	configs []string
}

func reportDelayAims(r *report.Report, what string, all []*stats.Series, cost func(*stats.Series) stats.Spread) {
	r.RatioAim(what+" with a delay against none", all, delayedLine, "gregor", cost, 1.1)
	r.RatioAim(what+" without a delay against the baseline", all, "gregor", "baseline", cost, 1.05)
}

func delayedProduce(b *suite.Bench, topics []topicOn) error {
	bulk := clients.BulkShapes[1]
	var cs []suite.Contender
	for _, t := range topics {
		cs = append(cs, b.Producing(t.line, t.s, bulk.Shape, b.Size, t.configs...))
	}
	all, err := b.Interleave(cs, b.Reps, false)
	if err != nil {
		return err
	}
	b.Report.Table("42.3 Bulk produce with a delay: "+bulk.Name, "GB", all)
	reportDelayAims(b.Report, "bulk produce", all, (*stats.Series).CPUPerGB)
	return nil
}

func delayedFetch(b *suite.Bench, topics []topicOn) error {
	sh := clients.BulkShapes[1].Shape
	var cs []suite.Contender
	for _, t := range topics {
		p, err := b.NewTopicProducer(t.s, sh, t.configs...)
		if err != nil {
			return err
		}
		defer p.C.Close()
		defer t.s.DeleteTopic(p.L.Topic) //nolint:errcheck // nothing depends on it
		n := max(int(b.Size/p.L.PlainBytes), 8)
		fetch := func() error {
			_, err := clients.FetchAll(t.s, p.L, int64(n*sh.Records), machine.Megabyte, 1)
			return err
		}
		if err := p.Run(n); err != nil {
			return err
		}
		if err := fetch(); err != nil { // ends when all records are due
			return err
		}
		cs = append(cs, suite.Contender{Line: t.line, S: t.s, Run: func(timed func(int64, func() error) error) error {
			time.Sleep(b.Waits.Settle)
			return timed(int64(n)*p.L.WireBytes, fetch)
		}})
	}
	all, err := b.Interleave(cs, b.Reps, false)
	if err != nil {
		return err
	}
	b.Report.Table("42.3 Catch-up fetch of due records: 1 MiB of each of 6 partitions", "GB", all)
	reportDelayAims(b.Report, "catch-up fetch", all, (*stats.Series).CPUPerGB)
	return nil
}

func delayedFlow(b *suite.Bench, topics []topicOn) error {
	partitions := max(b.Delayed.Partitions/10, flowConsumers)
	var trials []suite.Trial
	for _, t := range topics {
		trials = append(trials, suite.Trial{Line: t.line, Run: func() (stats.Sample, error) {
			f, err := startFlow(b, t.s, partitions, t.configs...)
			if err != nil {
				return stats.Sample{}, err
			}
			defer f.close()
			var ages []time.Duration
			m, err := t.s.Timed(0, func() (err error) {
				ages, err = f.run(b.LatencyTime)
				return err
			})
			m.Amount = int64(len(ages))
			return m, err
		}})
	}
	all, err := b.TakeTurns(trials, b.FewReps())
	if err != nil {
		return err
	}
	b.Report.Costs(fmt.Sprintf("42.3 Small records in %d partitions, with consumers that wait for them", partitions), "record", all)
	b.Report.Note("%s", describeFlow())
	reportDelayAims(b.Report, "produce and fetch of small records", all, (*stats.Series).CPUEach)
	return nil
}
