package main

import (
	"errors"
	"fmt"
	"math"
	"time"
)

// measureFunc measures small writes for as long as work takes, and returns that time.
type measureFunc func(work func() error) (time.Duration, error)

// bulkLoad prepares bulk work, passes the work to measure, and cleans up. It returns the work's throughput.
type bulkLoad func(measure measureFunc) (throughput float64, err error)

// besideRow is one broker or cluster in a table of scenario 26. It must have the topic "steady".
type besideRow struct {
	s    *subject
	load bulkLoad
	// restarts is set if the load restarts a broker. Kafka then has one turn, and only its small writes are warmed up.
	restarts bool
	// deletes is set if the load ends by deleting a topic, whose files the broker removes a second later.
	deletes bool

	writer        *writerProcess
	alone, beside latencies
	throughputs   []float64
}

// compareBeside measures small writes alone and beside a bulk load, in turns. The first row is gregor's.
func (b *bench) compareBeside(number, what, unit string, rows ...*besideRow) error {
	b.logf("scenario %s: small writes beside %s", number, what)
	defer manyThreads(bucketThreads)()
	for _, r := range rows {
		var err error
		if r.writer, err = startWriter(r.s.addr, b.exclusive); err != nil {
			return err
		}
		defer r.writer.stop()
		if err := b.warmBeside(r); err != nil {
			return err
		}
	}
	for turn := range b.slowReps() {
		for _, r := range rows {
			if turn > 0 && r.restarts && r.s.name == "kafka" {
				continue
			}
			if err := b.besideOnce(r); err != nil {
				return err
			}
		}
	}
	b.report.smallWrites(number, what, unit, rows)
	return nil
}

func (b *bench) warmBeside(r *besideRow) error {
	p, err := newSteadyProducer(r.s)
	if err != nil {
		return err
	}
	defer p.c.close()
	// A flood gives the compiler in seconds the calls that the steady rate gives it in a minute.
	err = b.warmUp(r.s, b.warmup*2/5, func() error { return p.run(100) })
	if err != nil || r.restarts {
		return err
	}
	return b.warmUp(r.s, b.warmup/4, func() error {
		_, err := r.load(b.measureInto(&latencies{}, r))
		return err
	})
}

func (b *bench) besideOnce(r *besideRow) error {
	time.Sleep(b.waits.settle)
	if r.deletes {
		time.Sleep(b.waits.resumed)
	}
	if _, err := b.measureInto(&r.alone, r)(sleeping(b.latencyTime / 2)); err != nil {
		return err
	}
	throughput, err := r.load(b.measureInto(&r.beside, r))
	r.throughputs = append(r.throughputs, throughput)
	b.logf("  %-8s so far p99 %6.0f us alone, %6.0f us beside; throughput %.1f", r.s.name, r.alone.tail(0.99), r.beside.tail(0.99), throughput)
	return err
}

func sleeping(d time.Duration) func() error {
	return func() error {
		time.Sleep(d)
		return nil
	}
}

// endless makes a bulkLoad of work that continues until it is ended.
func (b *bench) endless(begin func() (end func() (float64, error), err error)) bulkLoad {
	return func(measure measureFunc) (float64, error) {
		end, err := begin()
		if err != nil {
			return 0, err
		}
		time.Sleep(b.waits.settle)
		_, err = measure(sleeping(b.latencyTime))
		throughput, endErr := end()
		return throughput, errors.Join(err, endErr)
	}
}

func (b *bench) measureInto(l *latencies, r *besideRow) measureFunc {
	return func(work func() error) (took time.Duration, err error) {
		q, err := r.s.pace(func() ([]time.Duration, error) {
			return r.writer.during(func() error {
				began := time.Now()
				defer func() { took = time.Since(began) }()
				return work()
			})
		})
		l.add(q, steadyRate)
		return took, err
	}
}

func (r *report) smallWrites(number, what, unit string, rows []*besideRow) {
	table := [][]string{{"", "alone: p50", "p90", "p99", "beside: p50", "p90", "p99", "records beside", "the load, " + unit, "stolen at most"}}
	for _, row := range rows {
		cells := []string{row.s.name}
		for _, l := range []*latencies{&row.alone, &row.beside} {
			for _, q := range []float64{0.5, 0.9, 0.99} {
				cells = append(cells, fmt.Sprintf("%.2f", l.tail(q)/1e3))
			}
		}
		table = append(table, append(cells, fmt.Sprint(len(row.beside.all)), spreadOf(row.throughputs).format("%.1f"),
			fmt.Sprintf("%.1f%%", 100*max(row.alone.mostStolen, row.beside.mostStolen))))
	}
	r.section(fmt.Sprintf("%s Small writes beside %s (%d records/s, 100 B, acks=all, two CPUs), milliseconds", number, what, steadyRate), table...)
	gregor := rows[0]
	r.aim("p90 beside "+what+" against p90 alone", gregor.beside.tail(0.9)/gregor.alone.tail(0.9), 2)
	r.tailAim("p99 beside "+what, &gregor.beside, &gregor.alone)
	if kafka := rows[len(rows)-1]; kafka.s.name == "kafka" {
		r.aim("p99 beside "+what+" against Kafka's", gregor.beside.tail(0.99)/kafka.beside.tail(0.99), 1)
	}
}

// tailAim allows five times the p99 alone, or 3 ms if that is more.
func (r *report) tailAim(what string, beside, alone *latencies) {
	r.aim(what+", ms", beside.tail(0.99)/1e3, max(math.Round(5*alone.tail(0.99))/1e3, 3))
}
