package neighbors

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/scenario/buckets"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// MeasureFunc measures small writes for as long as work takes, and returns that time.
type MeasureFunc func(work func() error) (time.Duration, error)

// bulkLoad prepares bulk work, passes the work to measure, and cleans up. It returns the work's throughput.
type bulkLoad func(measure MeasureFunc) (throughput float64, err error)

// BesideRow is one broker or cluster in a table of scenario 26. It must have the topic "steady".
type BesideRow struct {
	S    *brokers.Subject
	load bulkLoad
	// restarts is set if the load restarts a broker. Kafka then has one turn, and only its small writes are warmed up.
	restarts bool
	// deletes is set if the load ends by deleting a topic, whose files the broker removes a second later.
	deletes bool

	Writer        *clients.WriterProcess
	Alone, beside stats.Latencies
	throughputs   []float64
}

// compareBeside measures small writes alone and beside a bulk load, in turns. The first row is gregor's.
func compareBeside(b *suite.Bench, number, what, unit string, rows ...*BesideRow) error {
	b.Logf("scenario %s: small writes beside %s", number, what)
	defer machine.ManyThreads(buckets.BucketThreads)()
	for _, r := range rows {
		var err error
		if r.Writer, err = clients.StartWriter(r.S.Addr, b.Exclusive); err != nil {
			return err
		}
		defer r.Writer.Stop()
		if err := warmBeside(b, r); err != nil {
			return err
		}
	}
	for turn := range b.SlowReps() {
		for _, r := range rows {
			if turn > 0 && r.restarts && r.S.Name == "kafka" {
				continue
			}
			if err := besideOnce(b, r); err != nil {
				return err
			}
		}
	}
	reportSmallWrites(b.Report, number, what, unit, rows)
	return nil
}

func warmBeside(b *suite.Bench, r *BesideRow) error {
	p, err := clients.NewSteadyProducer(r.S)
	if err != nil {
		return err
	}
	defer p.C.Close()
	// A flood gives the compiler in seconds the calls that the steady rate gives it in a minute.
	err = b.WarmUp(r.S, b.Warmup*2/5, func() error { return p.Run(100) })
	if err != nil || r.restarts {
		return err
	}
	return b.WarmUp(r.S, b.Warmup/4, func() error {
		_, err := r.load(MeasureInto(b, &stats.Latencies{}, r))
		return err
	})
}

func besideOnce(b *suite.Bench, r *BesideRow) error {
	time.Sleep(b.Waits.Settle)
	if r.deletes {
		time.Sleep(b.Waits.Resumed)
	}
	if _, err := MeasureInto(b, &r.Alone, r)(machine.Sleeping(b.LatencyTime / 2)); err != nil {
		return err
	}
	throughput, err := r.load(MeasureInto(b, &r.beside, r))
	r.throughputs = append(r.throughputs, throughput)
	b.Logf("  %-8s so far p99 %6.0f us alone, %6.0f us beside; throughput %.1f", r.S.Name, r.Alone.Tail(0.99), r.beside.Tail(0.99), throughput)
	return err
}

// endless makes a bulkLoad of work that continues until it is ended.
func endless(b *suite.Bench, begin func() (end func() (float64, error), err error)) bulkLoad {
	return func(measure MeasureFunc) (float64, error) {
		end, err := begin()
		if err != nil {
			return 0, err
		}
		time.Sleep(b.Waits.Settle)
		_, err = measure(machine.Sleeping(b.LatencyTime))
		throughput, endErr := end()
		return throughput, errors.Join(err, endErr)
	}
}

func MeasureInto(b *suite.Bench, l *stats.Latencies, r *BesideRow) MeasureFunc {
	return func(work func() error) (took time.Duration, err error) {
		q, err := r.S.Pace(func() ([]time.Duration, error) {
			return r.Writer.During(func() error {
				began := time.Now()
				defer func() { took = time.Since(began) }()
				return work()
			})
		})
		l.Add(q, clients.SteadyRate)
		return took, err
	}
}

func reportSmallWrites(r *report.Report, number, what, unit string, rows []*BesideRow) {
	table := [][]string{{"", "alone: p50", "p90", "p99", "beside: p50", "p90", "p99", "records beside", "the load, " + unit, "stolen at most"}}
	for _, row := range rows {
		cells := []string{row.S.Name}
		for _, l := range []*stats.Latencies{&row.Alone, &row.beside} {
			for _, q := range []float64{0.5, 0.9, 0.99} {
				cells = append(cells, fmt.Sprintf("%.2f", l.Tail(q)/1e3))
			}
		}
		table = append(table, append(cells, fmt.Sprint(len(row.beside.All)), stats.SpreadOf(row.throughputs).Format("%.1f"),
			fmt.Sprintf("%.1f%%", 100*max(row.Alone.MostStolen, row.beside.MostStolen))))
	}
	r.Section(fmt.Sprintf("%s Small writes beside %s (%d records/s, 100 B, acks=all, two CPUs), milliseconds", number, what, clients.SteadyRate), table...)
	gregor := rows[0]
	r.Aim("p90 beside "+what+" against p90 alone", gregor.beside.Tail(0.9)/gregor.Alone.Tail(0.9), 2)
	r.TailAim("p99 beside "+what, &gregor.beside, &gregor.Alone)
	if kafka := rows[len(rows)-1]; kafka.S.Name == "kafka" {
		r.Aim("p99 beside "+what+" against Kafka's", gregor.beside.Tail(0.99)/kafka.beside.Tail(0.99), 1)
	}
}
