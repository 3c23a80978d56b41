package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"
)

const (
	// steadyRate is the records per second of the producer whose latency is measured.
	steadyRate = 1000
	// besideRate is the bytes per second of the work beside that producer.
	besideRate = 100_000_000
)

var oneSmallRecord = shape{records: 1, valueBytes: 100, batches: 1, partitions: 1}

// neighbor is work that a broker does beside the steady producer.
type neighbor struct {
	line string
	s    *subject
	// begin starts the work. end stops it, and says how much it was in the time since begin.
	begin func() (end func() (amount float64, err error), err error)
	unit  string

	latencies
	amounts []float64
}

// bucketLatency measures acknowledgements while the broker works with the bucket.
func (b *bench) bucketLatency() error {
	b.logf("scenario 25.3: latency beside work with the bucket")
	s, k, stop, err := b.startTiered(b.dir, eagerTiering...)
	if err != nil {
		return err
	}
	defer stop()
	plain, err := b.tools.with(eagerTiering...).startGregor(b.dir)
	if err != nil {
		return err
	}
	defer plain.stop()
	local, err := plain.fillTopic("local", coldShape, b.size)
	if err != nil {
		return err
	}
	cold, err := s.fillTopic("cold", coldShape, b.size)
	if err == nil {
		err = errors.Join(s.makeCold(cold), plain.sync(local))
	}
	if err != nil {
		return err
	}
	nothing := func() (func() (float64, error), error) { return func() (float64, error) { return 0, nil }, nil }
	fromDisk, fromBucket := &steadyReader{s: plain, f: local}, &steadyReader{s: s, f: cold}
	all := []*neighbor{
		{line: "no bucket", s: plain, begin: nothing},
		{line: "no bucket, a consumer reads from disk", s: plain, unit: "MB/s", begin: fromDisk.begin},
		{line: "an idle bucket", s: s, begin: nothing},
		{line: "a consumer reads from the bucket", s: s, unit: "MB/s", begin: func() (func() (float64, error), error) {
			k.set(bucketFaults{delay: farDelay})
			return fromBucket.begin()
		}},
		{line: "a backlog is copied", s: s, unit: "MB/s", begin: func() (func() (float64, error), error) { return b.beginBacklog(s, k) }},
		{line: "the bucket hangs", s: s, unit: "requests", begin: func() (func() (float64, error), error) { return b.beginHang(fromBucket, k) }},
	}
	producers := map[*subject]*producer{}
	for subject, configs := range map[*subject][]string{plain: nil, s: {"remote.storage.enable=true"}} {
		if err := subject.createTopic("steady", 1, configs...); err != nil {
			return err
		}
		if producers[subject], err = newSteadyProducer(subject); err != nil {
			return err
		}
		defer producers[subject].c.close()
	}
	for range b.reps {
		for _, n := range all {
			if err := b.measureBeside(n, producers[n.s]); err != nil {
				return fmt.Errorf("%s: %w", n.line, err)
			}
			k.set(bucketFaults{})
		}
	}
	b.reportNeighbors(all)
	return nil
}

// newSteadyProducer writes to the topic "steady".
func newSteadyProducer(s *subject) (*producer, error) {
	l, err := newLoad("steady", oneSmallRecord)
	if err != nil {
		return nil, err
	}
	return newProducer(s, l)
}

func (b *bench) measureBeside(n *neighbor, p *producer) error {
	end, err := n.begin()
	if err != nil {
		return err
	}
	time.Sleep(b.waits.settle)
	q, err := n.s.pace(func() ([]time.Duration, error) { return b.steadily(b.latencyTime, p) })
	amount, endErr := end()
	if err = errors.Join(err, endErr); err != nil {
		return err
	}
	n.add(q, steadyRate)
	n.amounts = append(n.amounts, amount)
	b.logf("  %-40s so far p99 %6.0f  p99.9 %6.0f us; %.0f %s", n.line, n.tail(0.99), n.tail(0.999), amount, n.unit)
	return nil
}

// steadily has some producers take turns at steadyRate. Their threads go before the bucket and the consumers, which share their CPU.
func (b *bench) steadily(d time.Duration, producers ...*producer) ([]time.Duration, error) {
	records := int(d.Seconds() * steadyRate)
	// A thread that handles every nth record has precedence from its first record until its last one.
	precede := func(i, nth int) {
		if b.exclusive && (i < nth || i+nth >= records) {
			hasten(i+nth < records)
		}
	}
	return openLoop(steadyRate, d, len(producers), func(i int) error {
		precede(i, 1)
		p := producers[i%len(producers)]
		f := &p.l.frames[i%len(p.l.frames)]
		p.stamp(f)
		return p.c.write(f.bytes)
	}, func(i int) error {
		precede(i, len(producers))
		return producers[i%len(producers)].answer()
	})
}

// steadyReader reads a topic at besideRate, round and round. It continues where it stopped, so it finds little in the broker's cache.
type steadyReader struct {
	s      *subject
	f      filled
	offset int64
}

// begin starts to read. end returns the MB/s.
func (r *steadyReader) begin() (end func() (float64, error), err error) {
	c, err := newConsumer(r.s, r.f.load, r.f.end, megabyte)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended, began := make(chan error), time.Now()
	go func() {
		var err error
		for err == nil && ctx.Err() == nil {
			time.Sleep(time.Until(began.Add(time.Duration(c.bytes) * (time.Second / besideRate))))
			c.offsets[0] = r.offset
			_, err = c.fetchOnce()
			r.offset = c.offsets[0] % r.f.end
		}
		ended <- err
	}()
	return func() (float64, error) {
		defer c.c.close()
		cancel()
		err := <-ended
		return float64(c.bytes) / 1e6 / time.Since(began).Seconds(), err
	}, nil
}

// sync writes a topic's files to the disk, so that the kernel does not do that during a measurement.
func (s *subject) sync(f filled) error {
	files, err := s.logFiles(f.topic, f.partitions)
	for _, path := range files {
		file, err := os.Open(path)
		if err != nil {
			return err
		}
		if err := errors.Join(file.Sync(), file.Close()); err != nil {
			return err
		}
	}
	return err
}

// beginCopy gives the broker a backlog for a bucket with some faults. end deletes the backlog, and returns what the bucket has counted.
func (b *bench) beginCopy(s *subject, k *bucket, size int64, faults bucketFaults) (end func() (bucketCounts, time.Duration, error), err error) {
	f, err := s.fillTopic(b.nextTopic("backlog"), coldShape, size)
	if err == nil {
		err = s.sync(f)
	}
	if err != nil {
		return nil, err
	}
	k.set(faults)
	k.recount()
	if err := s.tier(f.topic); err != nil {
		return nil, err
	}
	if err := await("the copy to begin", func() (bool, error) { c := k.counted(); return c.received > 0 || c.hung > 0, nil }); err != nil {
		return nil, err
	}
	began := time.Now()
	return func() (bucketCounts, time.Duration, error) {
		counts, took := k.counted(), time.Since(began)
		k.set(bucketFaults{})
		if err := s.deleteTopic(f.topic); err != nil {
			return counts, took, err
		}
		return counts, took, errors.Join(s.awaitRemoval(f.topic+"-*"), await("the copy to end", k.idle))
	}, nil
}

// besideSize is more bytes than a measurement takes at besideRate.
func (b *bench) besideSize() int64 {
	return int64((b.latencyTime + 2*b.waits.settle).Seconds() * besideRate)
}

// beginBacklog has the broker copy at besideRate for longer than a measurement takes. end returns the MB/s.
func (b *bench) beginBacklog(s *subject, k *bucket) (end func() (float64, error), err error) {
	endCopy, err := b.beginCopy(s, k, b.besideSize(), bucketFaults{uploadRate: besideRate})
	return func() (float64, error) {
		counts, took, err := endCopy()
		return float64(counts.received) / 1e6 / took.Seconds(), err
	}, err
}

// beginHang has a copy and a consumer wait for the bucket. end returns how many requests hung.
func (b *bench) beginHang(r *steadyReader, k *bucket) (end func() (float64, error), err error) {
	endCopy, err := b.beginCopy(r.s, k, b.size/4, bucketFaults{hangs: true})
	if err != nil {
		return nil, err
	}
	endRead, err := r.begin()
	return func() (float64, error) {
		_, readErr := endRead()
		counts, _, err := endCopy()
		return float64(counts.hung), errors.Join(readErr, err)
	}, err
}

// latencyHeader and latencyCells are the columns of acknowledgements, with ratios to those without a bucket.
var latencyHeader = []string{"p50", "p99", "of no bucket", "p99.9", "of no bucket", "longest", "records", "broker CPU per record", "stolen at most"}

func latencyCells(l, without *latencies) []string {
	cells := []string{fmt.Sprintf("%.0f", l.tail(0.5))}
	for _, q := range []float64{0.99, 0.999} {
		ratio := "-"
		if l != without {
			ratio = fmt.Sprintf("%.2f", l.tail(q)/without.tail(q))
		}
		cells = append(cells, fmt.Sprintf("%.0f", l.tail(q)), ratio)
	}
	return append(cells, fmt.Sprintf("%.0f", l.tail(1)), fmt.Sprint(len(l.all)), spreadOf(l.cpu).format("%.0f"), fmt.Sprintf("%.1f%%", 100*l.mostStolen))
}

func (b *bench) reportNeighbors(all []*neighbor) {
	without := &all[0].latencies
	rows := [][]string{append([]string{"", "beside", "amount"}, latencyHeader...)}
	for _, n := range all {
		amount := "-"
		if n.unit != "" {
			amount = spreadOf(n.amounts).format("%.0f") + " " + n.unit
		}
		rows = append(rows, append([]string{"gregor", n.line, amount}, latencyCells(&n.latencies, without)...))
		if n.s != all[0].s && n.unit != "" {
			b.report.tailAim("p99 while "+n.line, &n.latencies, without)
		}
	}
	b.report.section(fmt.Sprintf("25.3 Acknowledgement at %d records/s beside work with the bucket (open loop, 100 B, acks=all), microseconds", steadyRate), rows...)
	b.report.note("The quantiles are of all records, from %d turns of %s. The broker has one CPU for the producer and the other work. The consumers "+
		"limit themselves to %d MB/s, and the bucket takes %s for each of their requests. The bucket accepts the backlog at the same rate, as a "+
		"network would. While the bucket hangs, a copy and a consumer wait for it. The producer's topic is tiered if there is a bucket. "+
		"The producer's threads go before the bucket and the consumers, which share their CPU.", b.reps, b.latencyTime, besideRate/1_000_000, farDelay)
}
