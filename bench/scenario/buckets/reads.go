package buckets

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// ColdReads reads from a bucket that takes FarDelay for each request.
func ColdReads(b *suite.Bench) error {
	b.Logf("scenario 25.2: reading from a bucket that takes %s for each request", s3server.FarDelay)
	if err := firstColdRecord(b); err != nil {
		return err
	}
	return coldRates(b)
}

// firstColdRecord reads the oldest object of a long partition, which is as many footers away as any object can be.
func firstColdRecord(b *suite.Bench) error {
	s, k, stop, err := startTiered(b, b.Dir, append([]string{"remote.log.manager.task.interval.ms=2"}, EagerTiering[1:]...)...)
	if err != nil {
		return err
	}
	defer stop()
	f, err := clients.FillTopic(s, "long", ColdShape, 3*machine.Megabyte)
	if err != nil {
		return err
	}
	lastOfOldest := f.End - int64(f.Records)
	if f.End, err = addObjects(s, f, b.Buckets.Objects-1); err != nil {
		return err
	}
	k.Set(s3server.BucketFaults{Delay: s3server.FarDelay})
	// The first fetch loads the footers. The second wants an earlier chunk of the same object, which no read-ahead has loaded.
	offsets := []int64{lastOfOldest, 0}
	took, gets := make([][]float64, len(offsets)), make([][]float64, len(offsets))
	for range b.FewReps() {
		if err := restart(s, f); err != nil {
			return err
		}
		for i, offset := range offsets {
			time.Sleep(b.Waits.Settle)
			if err := machine.Await("the end of the read-ahead", k.Idle); err != nil {
				return err
			}
			k.Recount()
			d, err := timeOfFetch(s, f, offset)
			if err != nil {
				return err
			}
			counts := k.Counted()
			took[i], gets[i] = append(took[i], d.Seconds()*1e3), append(gets[i], float64(counts.Footers+counts.Chunks))
			b.Logf("  offset %d: %s, %d footers and %d chunks", offset, d, counts.Footers, counts.Chunks)
		}
	}
	b.Report.Section(fmt.Sprintf("25.2 Time to the first record from the bucket, with %s for each request", s3server.FarDelay),
		[]string{"", "nothing cached, ms", "GETs", "footers cached, ms", "GETs"},
		[]string{"gregor", stats.SpreadOf(took[0]).Format("%.0f"), stats.SpreadOf(gets[0]).Format("%.0f"), stats.SpreadOf(took[1]).Format("%.0f"), stats.SpreadOf(gets[1]).Format("%.0f")})
	b.Report.Note("From the fetch request until its response has arrived, for the oldest of a partition's %d objects. The broker is restarted before "+
		"each repetition.", b.Buckets.Objects)
	b.Report.Aim("first record from the bucket, ms", stats.SpreadOf(took[0]).Median, 300)
	b.Report.Aim("first record from the bucket with cached footers, ms", stats.SpreadOf(took[1]).Median, 100)
	return nil
}

// addObjects makes a topic's only partition cold, and adds n objects of one batch. It returns the end offset.
func addObjects(s *brokers.Subject, f clients.Filled, n int) (int64, error) {
	p, err := clients.NewProducer(s, f.Load)
	if err != nil {
		return 0, err
	}
	defer p.C.Close()
	if err := MakeCold(s, f); err != nil {
		return 0, err
	}
	for range n {
		if err := p.Run(1); err != nil {
			return 0, err
		}
		f.End += int64(f.Records)
		if err := clients.AwaitOffset(s, f.Topic, 1, clients.LatestTiered, f.End-1); err != nil {
			return 0, err
		}
	}
	return f.End, awaitCold(s, f)
}

func timeOfFetch(s *brokers.Subject, f clients.Filled, offset int64) (time.Duration, error) {
	c, err := clients.NewConsumer(s, f.Load, f.End, machine.Megabyte)
	if err != nil {
		return 0, err
	}
	defer c.C.Close()
	c.Offsets[0] = offset
	began := time.Now()
	for got := false; !got && err == nil; {
		got, err = c.FetchOnce()
	}
	return time.Since(began), err
}

// coldRates reads one partition, and many partitions that together have several times the size of the cache.
func coldRates(b *suite.Bench) error {
	s, k, stop, err := startTiered(b, b.Dir, EagerTiering...)
	if err != nil {
		return err
	}
	defer stop()
	one, err := clients.FillTopic(s, "one", ColdShape, b.Size)
	if err == nil {
		err = MakeCold(s, one)
	}
	if err != nil {
		return err
	}
	wide := ColdShape
	wide.Partitions, wide.Batches = b.Buckets.ColdPartitions, 1
	many, err := clients.FillTopic(s, "many", wide, int64(wide.Partitions)*2*machine.Megabyte)
	if err == nil {
		err = MakeCold(s, many)
	}
	if err != nil {
		return err
	}
	k.Set(s3server.BucketFaults{Delay: s3server.FarDelay})
	rows := [][]string{{"", "partitions", "consumer", "MB", "MB/s", "CPU-s per GB", "chunks loaded", "of them a second time", "footers loaded"}}
	for _, v := range []struct {
		clients.Filled
		consumer string
		read     func(*brokers.Subject, clients.Filled) error
	}{{one, "without a session", clients.ReadAll}, {many, "without a session", clients.ReadAll}, {many, "franz-go", clients.ReadAllInSession}} {
		if err := restart(s, v.Filled); err != nil {
			return err
		}
		k.Recount()
		m, err := s.Timed(v.Bytes, func() error { return v.read(s, v.Filled) })
		if err != nil {
			return err
		}
		counts := k.Counted()
		b.Logf("  %d partitions, %s: %.0f MB/s, %d of %d chunks again", v.Partitions, v.consumer, m.MegabytesPerSecond(), counts.LoadedAgain, counts.Chunks)
		rows = append(rows, []string{
			"gregor", fmt.Sprint(v.Partitions), v.consumer, fmt.Sprint(v.Bytes / 1e6), fmt.Sprintf("%.0f", m.MegabytesPerSecond()),
			fmt.Sprintf("%.2f", m.CPUPerGB()), fmt.Sprint(counts.Chunks), fmt.Sprint(counts.LoadedAgain), fmt.Sprint(counts.Footers),
		})
		if v.Topic == one.Topic {
			b.Report.LeastAim("one partition from the bucket, MB/s", m.MegabytesPerSecond(), 100)
		} else {
			b.Report.Aim(fmt.Sprintf("chunks loaded a second time, %d partitions in one fetch, %s", v.Partitions, v.consumer), float64(counts.LoadedAgain), 0)
		}
	}
	b.Report.Section(fmt.Sprintf("25.2 Reading whole partitions from the bucket, with %s for each request", s3server.FarDelay), rows...)
	b.Report.Note("One run each, after a restart, with the default cache. Each fetch asks for 1 MiB of every partition, and for about 50 MiB in all. " +
		"franz-go uses a fetch session and decodes the records, on the CPU that also runs the bucket.")
	return nil
}
