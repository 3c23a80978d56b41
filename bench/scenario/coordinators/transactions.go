package coordinators

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// A steady producer writes every steadyGap and commits every steadyWrites
// requests: transactions of 100 ms with 480 records of 1 KiB.
const (
	steadyGap    = 10 * time.Millisecond
	steadyWrites = 10
)

var steadyShape = clients.Shape{Records: 8, ValueBytes: 1024, Batches: 6, Partitions: 6}

// txns is what the transactions of one kind cost, repetition by repetition.
type txns struct {
	rate, cpu []float64 // per second; microseconds each
	// Microseconds: EndTxn; the first write after it, which may have to wait
	// until the transaction before is over; a transaction of one record with
	// its end.
	end50, end99, first50, first99, whole50, whole99 []float64
	stolen                                           float64
}

func (x *txns) note(times []time.Duration, p50, p99 *[]float64) {
	if len(times) > 0 {
		slices.Sort(times)
		*p50, *p99 = append(*p50, stats.Quantile(times, 0.5)), append(*p99, stats.Quantile(times, 0.99))
	}
}

// Transactions measures commits of a producer that writes steadily, and of
// producers whose every record is a transaction.
func Transactions(b *suite.Bench) error {
	if err := steadyTransactions(b); err != nil {
		return err
	}
	for _, producers := range []int{1, 8} {
		if err := singleTransactions(b, producers); err != nil {
			return err
		}
	}
	return nil
}

// txnRounds runs once on every broker in turn: first, for a while, to warm
// Kafka's JVM up, then for what is noted.
func txnRounds(b *suite.Bench, once func(s *brokers.Subject, d time.Duration, out *txns) error) (map[string]*txns, error) {
	rows := map[string]*txns{}
	if err := b.WarmUp(b.Kafka, b.Warmup/3, func() error { return once(b.Kafka, b.LatencyTime, &txns{}) }); err != nil {
		return nil, err
	}
	for range b.SlowReps() {
		for _, s := range b.Brokers() {
			if rows[s.Name] == nil {
				rows[s.Name] = &txns{}
			}
			if err := once(s, b.LatencyTime, rows[s.Name]); err != nil {
				return nil, fmt.Errorf("%s: %w", s.Name, err)
			}
			x := rows[s.Name]
			n := len(x.rate) - 1
			b.Logf("  %-8s %6.0f per second, %7.1f us CPU each", s.Name, x.rate[n], x.cpu[n])
		}
	}
	return rows, nil
}

func steadyTransactions(b *suite.Bench) error {
	b.Logf("scenario 13: transactions of %s", steadyWrites*steadyGap)
	with, err := txnRounds(b, func(s *brokers.Subject, d time.Duration, out *txns) error { return steadyOnce(b, s, true, d, out) })
	if err != nil {
		return err
	}
	b.Logf("scenario 13: the same without transactions")
	without, err := txnRounds(b, func(s *brokers.Subject, d time.Duration, out *txns) error { return steadyOnce(b, s, false, d, out) })
	if err != nil {
		return err
	}
	reportSteadyTxns(b.Report, fmt.Sprintf("13. Transactions of %s: %d requests of %d batches of %d KiB, then a commit", steadyWrites*steadyGap,
		steadyWrites, steadyShape.Batches, steadyShape.Records), suite.Names(b.Brokers()), with, without)
	return nil
}

// steadyOnce writes on time for a while. Without transactions the same records
// leave at the same times, and nothing is committed.
func steadyOnce(b *suite.Bench, s *brokers.Subject, transactional bool, d time.Duration, out *txns) error {
	t, undo, err := b.NewTransactors(s, 1, steadyShape, transactional)
	if err != nil {
		return err
	}
	defer undo()
	var ends, firsts []time.Duration
	n := int(d / steadyGap / steadyWrites)
	m, err := s.Timed(int64(n), func() error {
		start := time.Now()
		for i := range n * steadyWrites {
			machine.SleepUntil(start.Add(time.Duration(i) * steadyGap))
			began := time.Now()
			if err := t[0].Write(i); err != nil {
				return err
			}
			if i%steadyWrites == 0 && i > 0 {
				firsts = append(firsts, time.Since(began))
			}
			if transactional && i%steadyWrites == steadyWrites-1 {
				began := time.Now()
				if err := t[0].End(); err != nil {
					return err
				}
				ends = append(ends, time.Since(began))
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	out.rate, out.cpu, out.stolen = append(out.rate, m.PerSecond()), append(out.cpu, m.CPUEach()), max(out.stolen, m.Stolen)
	out.note(ends, &out.end50, &out.end99)
	out.note(firsts, &out.first50, &out.first99)
	return nil
}

func singleTransactions(b *suite.Bench, producers int) error {
	b.Logf("scenario 13: a transaction for each record, %d producers", producers)
	rows, err := txnRounds(b, func(s *brokers.Subject, d time.Duration, out *txns) error { return singleOnce(b, s, producers, d, out) })
	if err != nil {
		return err
	}
	reportSingleTxns(b.Report, fmt.Sprintf("13. A transaction for each record of 100 B, %d producers in a closed loop", producers), suite.Names(b.Brokers()), rows)
	return nil
}

func singleOnce(b *suite.Bench, s *brokers.Subject, producers int, d time.Duration, out *txns) error {
	ts, undo, err := b.NewTransactors(s, producers, clients.Shape{Records: 1, ValueBytes: 100, Batches: 1, Partitions: 1}, true)
	if err != nil {
		return err
	}
	defer undo()
	defer machine.ManyThreads(producers + 1)()
	var mu sync.Mutex
	var ends, wholes []time.Duration
	m, err := s.Timed(0, func() error {
		next := make(chan *clients.Transactor, producers)
		for _, t := range ts {
			next <- t
		}
		stop := time.Now().Add(d)
		return machine.Parallel(producers, func() error {
			t := <-next
			var e, w []time.Duration
			for i := 0; time.Now().Before(stop); i++ {
				began := time.Now()
				if err := t.Write(i); err != nil {
					return err
				}
				ending := time.Now()
				if err := t.End(); err != nil {
					return err
				}
				e, w = append(e, time.Since(ending)), append(w, time.Since(began))
			}
			mu.Lock()
			defer mu.Unlock()
			ends, wholes = append(ends, e...), append(wholes, w...)
			return nil
		})
	})
	if err != nil {
		return err
	}
	m.Amount = int64(len(wholes))
	out.rate, out.cpu, out.stolen = append(out.rate, m.PerSecond()), append(out.cpu, m.CPUEach()), max(out.stolen, m.Stolen)
	out.note(ends, &out.end50, &out.end99)
	out.note(wholes, &out.whole50, &out.whole99)
	return nil
}

func cpuOf(x *txns) []float64 { return x.cpu }

func reportSteadyTxns(r *report.Report, title string, order []string, with, without map[string]*txns) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n| | commits per second | broker CPU per 100 ms, microseconds | of Kafka | without transactions | EndTxn p50 | p99 | first write after it p50 | p99 | stolen at most |\n|---|---|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		x, plain := with[name], without[name]
		fmt.Fprintf(&r.Body, "| %s | %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", name,
			stats.SpreadOf(x.rate).Format("%.1f"), stats.SpreadOf(x.cpu).Format("%.0f"), report.MedianRatio(name, x.cpu, report.Kafkas(with, cpuOf)),
			stats.SpreadOf(plain.cpu).Format("%.0f"),
			stats.SpreadOf(x.end50).Format("%.0f"), stats.SpreadOf(x.end99).Format("%.0f"), stats.SpreadOf(x.first50).Format("%.0f"), stats.SpreadOf(x.first99).Format("%.0f"),
			100*max(x.stolen, plain.stolen))
	}
}

func reportSingleTxns(r *report.Report, title string, order []string, rows map[string]*txns) {
	fmt.Fprintf(&r.Body, "\n## %s\n\n| | commits per second | broker CPU per transaction, microseconds | of Kafka | transaction p50 | p99 | of it EndTxn p50 | p99 | stolen at most |\n|---|---|---|---|---|---|---|---|---|\n", title)
	for _, name := range order {
		x := rows[name]
		fmt.Fprintf(&r.Body, "| %s | %s | %s | %s | %s | %s | %s | %s | %.1f%% |\n", name,
			stats.SpreadOf(x.rate).Format("%.0f"), stats.SpreadOf(x.cpu).Format("%.0f"), report.MedianRatio(name, x.cpu, report.Kafkas(rows, cpuOf)),
			stats.SpreadOf(x.whole50).Format("%.0f"), stats.SpreadOf(x.whole99).Format("%.0f"), stats.SpreadOf(x.end50).Format("%.0f"), stats.SpreadOf(x.end99).Format("%.0f"), 100*x.stolen)
	}
}
