package main

import (
	"fmt"
	"time"
)

// coldReads reads from a bucket that takes farDelay for each request.
func (b *bench) coldReads() error {
	b.logf("scenario 25.2: reading from a bucket that takes %s for each request", farDelay)
	for _, part := range []func() error{b.firstColdRecord, b.coldRates} {
		if err := part(); err != nil {
			return err
		}
	}
	return nil
}

// firstColdRecord reads the oldest object of a long partition, which is as many footers away as any object can be.
func (b *bench) firstColdRecord() error {
	s, k, stop, err := b.startTiered(b.dir, append([]string{"remote.log.manager.task.interval.ms=2"}, eagerTiering[1:]...)...)
	if err != nil {
		return err
	}
	defer stop()
	f, err := s.fillTopic("long", coldShape, 3*megabyte)
	if err != nil {
		return err
	}
	lastOfOldest := f.end - int64(f.records)
	if f.end, err = s.addObjects(f, b.buckets.objects-1); err != nil {
		return err
	}
	k.set(bucketFaults{delay: farDelay})
	// The first fetch loads the footers. The second wants an earlier chunk of the same object, which no read-ahead has loaded.
	offsets := []int64{lastOfOldest, 0}
	took, gets := make([][]float64, len(offsets)), make([][]float64, len(offsets))
	for range b.fewReps() {
		if err := s.restart(f); err != nil {
			return err
		}
		for i, offset := range offsets {
			time.Sleep(b.waits.settle)
			if err := await("the end of the read-ahead", k.idle); err != nil {
				return err
			}
			k.recount()
			d, err := s.timeOfFetch(f, offset)
			if err != nil {
				return err
			}
			counts := k.counted()
			took[i], gets[i] = append(took[i], d.Seconds()*1e3), append(gets[i], float64(counts.footers+counts.chunks))
			b.logf("  offset %d: %s, %d footers and %d chunks", offset, d, counts.footers, counts.chunks)
		}
	}
	b.report.section(fmt.Sprintf("25.2 Time to the first record from the bucket, with %s for each request", farDelay),
		[]string{"", "nothing cached, ms", "GETs", "footers cached, ms", "GETs"},
		[]string{"gregor", spreadOf(took[0]).format("%.0f"), spreadOf(gets[0]).format("%.0f"), spreadOf(took[1]).format("%.0f"), spreadOf(gets[1]).format("%.0f")})
	b.report.note("From the fetch request until its response has arrived, for the oldest of a partition's %d objects. The broker is restarted before "+
		"each repetition.", b.buckets.objects)
	b.report.aim("first record from the bucket, ms", spreadOf(took[0]).median, 300)
	b.report.aim("first record from the bucket with cached footers, ms", spreadOf(took[1]).median, 100)
	return nil
}

// addObjects makes a topic's only partition cold, and adds n objects of one batch. It returns the end offset.
func (s *subject) addObjects(f filled, n int) (int64, error) {
	p, err := newProducer(s, f.load)
	if err != nil {
		return 0, err
	}
	defer p.c.close()
	if err := s.makeCold(f); err != nil {
		return 0, err
	}
	for range n {
		if err := p.run(1); err != nil {
			return 0, err
		}
		f.end += int64(f.records)
		if err := s.awaitOffset(f.topic, 1, latestTiered, f.end-1); err != nil {
			return 0, err
		}
	}
	return f.end, s.awaitCold(f)
}

func (s *subject) timeOfFetch(f filled, offset int64) (time.Duration, error) {
	c, err := newConsumer(s, f.load, f.end, megabyte)
	if err != nil {
		return 0, err
	}
	defer c.c.close()
	c.offsets[0] = offset
	began := time.Now()
	for got := false; !got && err == nil; {
		got, err = c.fetchOnce()
	}
	return time.Since(began), err
}

// coldRates reads one partition, and many partitions that together have several times the size of the cache.
func (b *bench) coldRates() error {
	s, k, stop, err := b.startTiered(b.dir, eagerTiering...)
	if err != nil {
		return err
	}
	defer stop()
	one, err := s.fillTopic("one", coldShape, b.size)
	if err == nil {
		err = s.makeCold(one)
	}
	if err != nil {
		return err
	}
	wide := coldShape
	wide.partitions, wide.batches = b.buckets.coldPartitions, 1
	many, err := s.fillTopic("many", wide, int64(wide.partitions)*2*megabyte)
	if err == nil {
		err = s.makeCold(many)
	}
	if err != nil {
		return err
	}
	k.set(bucketFaults{delay: farDelay})
	rows := [][]string{{"", "partitions", "consumer", "MB", "MB/s", "CPU-s per GB", "chunks loaded", "of them a second time", "footers loaded"}}
	for _, v := range []struct {
		filled
		consumer string
		read     func(filled) error
	}{{one, "without a session", s.readAll}, {many, "without a session", s.readAll}, {many, "franz-go", s.readAllInSession}} {
		if err := s.restart(v.filled); err != nil {
			return err
		}
		k.recount()
		m, err := s.timed(v.bytes, func() error { return v.read(v.filled) })
		if err != nil {
			return err
		}
		counts := k.counted()
		b.logf("  %d partitions, %s: %.0f MB/s, %d of %d chunks again", v.partitions, v.consumer, m.megabytesPerSecond(), counts.loadedAgain, counts.chunks)
		rows = append(rows, []string{
			"gregor", fmt.Sprint(v.partitions), v.consumer, fmt.Sprint(v.bytes / 1e6), fmt.Sprintf("%.0f", m.megabytesPerSecond()),
			fmt.Sprintf("%.2f", m.cpuPerGB()), fmt.Sprint(counts.chunks), fmt.Sprint(counts.loadedAgain), fmt.Sprint(counts.footers),
		})
		if v.topic == one.topic {
			b.report.leastAim("one partition from the bucket, MB/s", m.megabytesPerSecond(), 100)
		} else {
			b.report.aim(fmt.Sprintf("chunks loaded a second time, %d partitions in one fetch, %s", v.partitions, v.consumer), float64(counts.loadedAgain), 0)
		}
	}
	b.report.section(fmt.Sprintf("25.2 Reading whole partitions from the bucket, with %s for each request", farDelay), rows...)
	b.report.note("One run each, after a restart, with the default cache. Each fetch asks for 1 MiB of every partition, and for about 50 MiB in all. " +
		"franz-go uses a fetch session and decodes the records, on the CPU that also runs the bucket.")
	return nil
}
