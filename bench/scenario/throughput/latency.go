package throughput

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// Latency measures acknowledgements at a fixed rate: records leave when they
// are due, whatever the answers do, and their time counts from then.
func Latency(b *suite.Bench) error {
	for _, rate := range []int{1000, 5000} {
		b.Logf("scenario 7: latency, %d records/s of 100 B, acks=all", rate)
		rows := map[string]*stats.Latencies{}
		var order []string
		for _, s := range b.Subjects() {
			rows[s.Name] = &stats.Latencies{}
			order = append(order, s.Name)
		}
		for range b.SlowReps() {
			for _, s := range b.Subjects() {
				q, err := latencyOnce(b, s, rate)
				if err != nil {
					return fmt.Errorf("%s: %w", s.Name, err)
				}
				rows[s.Name].Add(q, rate)
				sec := rows[s.Name]
				n := len(sec.P50) - 1
				b.Logf("  %-8s last second: p50 %5.0f  p99 %6.0f  p99.9 %6.0f us; %.1f us CPU per record, stolen %.1f%%",
					s.Name, sec.P50[n], sec.P99[n], sec.P999[n], q.CPU, 100*q.Stolen)
			}
		}
		b.Report.Latencies(fmt.Sprintf("7. Acknowledgement at %d records/s (open loop, 100 B, acks=all), microseconds; median second", rate), order, rows)
		if b.Kafka != nil && rate == 1000 {
			// Of all records: in a second of 1,000 it would be the last but one
			// alone, and the median of those says nothing of the tail.
			b.Report.Aim("p99.9 of an acknowledgement at 1,000 records/s against Kafka, of all records",
				rows["gregor"].Tail(0.999)/rows["kafka"].Tail(0.999), 0.2)
		}
	}
	if b.Favoured {
		b.Report.Note("The other brokers were stopped, and broker and client were real-time threads (SCHED_RR), so that other work did not delay them. " +
			"Kafka's compiler threads were not.")
	}
	return nil
}

// latencyOnce has the subject alone on its CPU: the others are stopped, and
// strangers stand back.
func latencyOnce(b *suite.Bench, s *brokers.Subject, rate int) (stats.Paces, error) {
	defer b.Alone(s)()
	b.Topics++
	l, err := clients.NewLoad(fmt.Sprintf("latency-%d", b.Topics), clients.Shape{Records: 1, ValueBytes: 100, Batches: 1, Partitions: 1})
	if err != nil {
		return stats.Paces{}, err
	}
	var p *clients.Producer
	if s.Broker == nil {
		p = &clients.Producer{L: l, Seq: make([]int32, 1), Floor: true}
		if p.C, err = clients.DialRaw(s.Addr); err == nil {
			err = p.C.Write(fmt.Appendf(nil, "echo %d %d\n", len(l.Frames[0].Bytes), 64))
		}
	} else {
		if err := s.CreateTopicPatiently(l.Topic, 1); err != nil {
			return stats.Paces{}, err
		}
		defer s.DeleteTopic(l.Topic) //nolint:errcheck // nothing depends on it
		p, err = clients.NewProducer(s, l)
	}
	if err != nil {
		return stats.Paces{}, err
	}
	defer p.C.Close()
	if s.Broker != nil {
		time.Sleep(b.Waits.Resumed)
	}
	warm := func() error {
		_, err := p.Paced(5000, b.LatencyTime/4)
		return err
	}
	if len(b.Report.Warmups) == 0 { // once is enough
		if err := b.WarmUp(s, b.Warmup*3/4, warm); err != nil {
			return stats.Paces{}, err
		}
	}
	defer b.Favour(s)()
	if err := warm(); err != nil {
		return stats.Paces{}, err
	}
	return s.Pace(func() ([]time.Duration, error) { return p.Paced(rate, b.LatencyTime) })
}
