package buckets

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// neighbor is work that a broker does beside the steady producer.
type neighbor struct {
	line string
	s    *brokers.Subject
	// begin starts the work. end stops it, and says how much it was in the time since begin.
	begin func() (end func() (amount float64, err error), err error)
	unit  string

	stats.Latencies
	amounts []float64
}

// Latency measures acknowledgements while the broker works with the bucket.
func Latency(b *suite.Bench) error {
	b.Logf("scenario 25.3: latency beside work with the bucket")
	s, k, stop, err := startTiered(b, b.Dir, EagerTiering...)
	if err != nil {
		return err
	}
	defer stop()
	plain, err := b.Tools.With(EagerTiering...).StartGregor(b.Dir)
	if err != nil {
		return err
	}
	defer plain.Stop()
	local, err := clients.FillTopic(plain, "local", ColdShape, b.Size)
	if err != nil {
		return err
	}
	cold, err := clients.FillTopic(s, "cold", ColdShape, b.Size)
	if err == nil {
		err = errors.Join(MakeCold(s, cold), clients.SyncTopic(plain, local))
	}
	if err != nil {
		return err
	}
	nothing := func() (func() (float64, error), error) { return func() (float64, error) { return 0, nil }, nil }
	fromDisk, fromBucket := &SteadyReader{S: plain, F: local}, &SteadyReader{S: s, F: cold}
	all := []*neighbor{
		{line: "no bucket", s: plain, begin: nothing},
		{line: "no bucket, a consumer reads from disk", s: plain, unit: "MB/s", begin: fromDisk.Begin},
		{line: "an idle bucket", s: s, begin: nothing},
		{line: "a consumer reads from the bucket", s: s, unit: "MB/s", begin: func() (func() (float64, error), error) {
			k.Set(s3server.BucketFaults{Delay: s3server.FarDelay})
			return fromBucket.Begin()
		}},
		{line: "a backlog is copied", s: s, unit: "MB/s", begin: func() (func() (float64, error), error) { return BeginBacklog(b, s, k) }},
		{line: "the bucket hangs", s: s, unit: "requests", begin: func() (func() (float64, error), error) { return beginHang(b, fromBucket, k) }},
	}
	producers := map[*brokers.Subject]*clients.Producer{}
	for subject, configs := range map[*brokers.Subject][]string{plain: nil, s: {"remote.storage.enable=true"}} {
		if err := subject.CreateTopic("steady", 1, configs...); err != nil {
			return err
		}
		if producers[subject], err = clients.NewSteadyProducer(subject); err != nil {
			return err
		}
		defer producers[subject].C.Close()
	}
	for range b.Reps {
		for _, n := range all {
			if err := measureBeside(b, n, producers[n.s]); err != nil {
				return fmt.Errorf("%s: %w", n.line, err)
			}
			k.Set(s3server.BucketFaults{})
		}
	}
	reportNeighbors(b, all)
	return nil
}

func measureBeside(b *suite.Bench, n *neighbor, p *clients.Producer) error {
	end, err := n.begin()
	if err != nil {
		return err
	}
	time.Sleep(b.Waits.Settle)
	q, err := n.s.Pace(func() ([]time.Duration, error) { return steadily(b, b.LatencyTime, p) })
	amount, endErr := end()
	if err = errors.Join(err, endErr); err != nil {
		return err
	}
	n.Add(q, clients.SteadyRate)
	n.amounts = append(n.amounts, amount)
	b.Logf("  %-40s so far p99 %6.0f  p99.9 %6.0f us; %.0f %s", n.line, n.Tail(0.99), n.Tail(0.999), amount, n.unit)
	return nil
}

// steadily has some producers take turns at SteadyRate. Their threads go before the bucket and the consumers, which share their CPU.
func steadily(b *suite.Bench, d time.Duration, producers ...*clients.Producer) ([]time.Duration, error) {
	records := int(d.Seconds() * clients.SteadyRate)
	// A thread that handles every nth record has precedence from its first record until its last one.
	precede := func(i, nth int) {
		if b.Exclusive && (i < nth || i+nth >= records) {
			machine.Hasten(i+nth < records)
		}
	}
	return clients.OpenLoop(clients.SteadyRate, d, len(producers), func(i int) error {
		precede(i, 1)
		p := producers[i%len(producers)]
		f := &p.L.Frames[i%len(p.L.Frames)]
		p.Stamp(f)
		return p.C.Write(f.Bytes)
	}, func(i int) error {
		precede(i, len(producers))
		return producers[i%len(producers)].Answer()
	})
}

// SteadyReader reads a topic at BesideRate, round and round. It continues where it stopped, so it finds little in the broker's cache.
type SteadyReader struct {
	S      *brokers.Subject
	F      clients.Filled
	offset int64
}

// Begin starts to read. end returns the MB/s.
func (r *SteadyReader) Begin() (end func() (float64, error), err error) {
	c, err := clients.NewConsumer(r.S, r.F.Load, r.F.End, machine.Megabyte)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended, began := make(chan error), time.Now()
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			time.Sleep(time.Until(began.Add(time.Duration(c.Bytes) * (time.Second / clients.BesideRate))))
			c.Offsets[0] = r.offset
			_, err = c.FetchOnce()
			r.offset = c.Offsets[0] % r.F.End
		}
		ended <- err
	}()
	return func() (float64, error) {
		defer c.C.Close()
		cancel()
		err := <-ended
		return float64(c.Bytes) / 1e6 / time.Since(began).Seconds(), err
	}, nil
}

// beginCopy gives the broker a backlog for a bucket with some faults. end deletes the backlog, and returns what the bucket has counted.
func beginCopy(b *suite.Bench, s *brokers.Subject, k *s3server.Bucket, size int64, faults s3server.BucketFaults) (end func() (s3server.BucketCounts, time.Duration, error), err error) {
	f, err := clients.FillTopic(s, b.NextTopic("backlog"), ColdShape, size)
	if err == nil {
		err = clients.SyncTopic(s, f)
	}
	if err != nil {
		return nil, err
	}
	k.Set(faults)
	k.Recount()
	if err := enableTiering(s, f.Topic); err != nil {
		return nil, err
	}
	if err := machine.Await("the copy to begin", func() (bool, error) { c := k.Counted(); return c.Received > 0 || c.Hung > 0, nil }); err != nil {
		return nil, err
	}
	began := time.Now()
	return func() (s3server.BucketCounts, time.Duration, error) {
		counts, took := k.Counted(), time.Since(began)
		k.Set(s3server.BucketFaults{})
		if err := s.DeleteTopic(f.Topic); err != nil {
			return counts, took, err
		}
		return counts, took, errors.Join(s.AwaitRemoval(f.Topic+"-*"), machine.Await("the copy to end", k.Idle))
	}, nil
}

// BesideSize is more bytes than a measurement takes at BesideRate.
func BesideSize(b *suite.Bench) int64 {
	return int64((b.LatencyTime + 2*b.Waits.Settle).Seconds() * clients.BesideRate)
}

// BeginBacklog has the broker copy at BesideRate for longer than a measurement takes. end returns the MB/s.
func BeginBacklog(b *suite.Bench, s *brokers.Subject, k *s3server.Bucket) (end func() (float64, error), err error) {
	endCopy, err := beginCopy(b, s, k, BesideSize(b), s3server.BucketFaults{UploadRate: clients.BesideRate})
	return func() (float64, error) {
		counts, took, err := endCopy()
		return float64(counts.Received) / 1e6 / took.Seconds(), err
	}, err
}

// beginHang has a copy and a consumer wait for the bucket. end returns how many requests hung.
func beginHang(b *suite.Bench, r *SteadyReader, k *s3server.Bucket) (end func() (float64, error), err error) {
	endCopy, err := beginCopy(b, r.S, k, b.Size/4, s3server.BucketFaults{Hangs: true})
	if err != nil {
		return nil, err
	}
	endRead, err := r.Begin()
	return func() (float64, error) {
		_, readErr := endRead()
		counts, _, err := endCopy()
		return float64(counts.Hung), errors.Join(readErr, err)
	}, err
}

// latencyHeader and latencyCells are the columns of acknowledgements, with ratios to those without a bucket.
var latencyHeader = []string{"p50", "p99", "of no bucket", "p99.9", "of no bucket", "longest", "records", "broker CPU per record", "stolen at most"}

func latencyCells(l, without *stats.Latencies) []string {
	cells := []string{fmt.Sprintf("%.0f", l.Tail(0.5))}
	for _, q := range []float64{0.99, 0.999} {
		ratio := "-"
		if l != without {
			ratio = fmt.Sprintf("%.2f", l.Tail(q)/without.Tail(q))
		}
		cells = append(cells, fmt.Sprintf("%.0f", l.Tail(q)), ratio)
	}
	return append(cells, fmt.Sprintf("%.0f", l.Tail(1)), fmt.Sprint(len(l.All)), stats.SpreadOf(l.CPU).Format("%.0f"), fmt.Sprintf("%.1f%%", 100*l.MostStolen))
}

func reportNeighbors(b *suite.Bench, all []*neighbor) {
	without := &all[0].Latencies
	rows := [][]string{append([]string{"", "beside", "amount"}, latencyHeader...)}
	for _, n := range all {
		amount := "-"
		if n.unit != "" {
			amount = stats.SpreadOf(n.amounts).Format("%.0f") + " " + n.unit
		}
		rows = append(rows, append([]string{"gregor", n.line, amount}, latencyCells(&n.Latencies, without)...))
		if n.s != all[0].s && n.unit != "" {
			b.Report.TailAim("p99 while "+n.line, &n.Latencies, without)
		}
	}
	b.Report.Section(fmt.Sprintf("25.3 Acknowledgement at %d records/s beside work with the bucket (open loop, 100 B, acks=all), microseconds", clients.SteadyRate), rows...)
	b.Report.Note("The quantiles are of all records, from %d turns of %s. The broker has one CPU for the producer and the other work. The consumers "+
		"limit themselves to %d MB/s, and the bucket takes %s for each of their requests. The bucket accepts the backlog at the same rate, as a "+
		"network would. While the bucket hangs, a copy and a consumer wait for it. The producer's topic is tiered if there is a bucket. "+
		"The producer's threads go before the bucket and the consumers, which share their CPU.", b.Reps, b.LatencyTime, clients.BesideRate/1_000_000, s3server.FarDelay)
}
