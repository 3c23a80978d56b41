package throughput

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	flushTopic  = "flushed"
	flushConfig = "flush.messages=1"
	// flushAim is a request's time against that of syncing as many files side by side.
	flushAim = 1.5
)

var flushShape = clients.Shape{Records: 2, ValueBytes: 1000, Batches: 16, Partitions: 16}

// flushSettings undo equalWork, because both brokers sync here. Kafka and the baseline may not know write.caching.
func flushSettings(subject string) []string {
	if subject == "gregor" {
		return []string{flushConfig, "write.caching=false"}
	}
	return []string{flushConfig}
}

// FlushAlone measures flush.messages=1 on one broker.
func FlushAlone(b *suite.Bench) error {
	for _, s := range b.Brokers() {
		if err := s.CreateTopic(flushTopic, int32(flushShape.Partitions), flushSettings(s.Name)...); err != nil {
			return err
		}
	}
	return flush(b, "19.1", "one replica", b.Brokers())
}

// FlushReplicated measures flush.messages=1 on a leader and its two followers.
func FlushReplicated(b *suite.Bench) error {
	var all []*brokers.Subject
	for _, c := range b.Clusters {
		if err := c.CreateTopic(flushTopic, slices.Repeat(brokers.Rotations[:1], flushShape.Partitions), flushSettings(c.Name)...); err != nil {
			return err
		}
		all = append(all, c.Subject())
	}
	return flush(b, "19.2", "three replicas", all)
}

// flush has one producer send one request at a time, and compares a request's time with a sync of the disk.
func flush(b *suite.Bench, number, replicas string, brokers []*brokers.Subject) error {
	b.Logf("scenario %s: %s, %s", number, flushConfig, replicas)
	l, err := clients.NewLoad(flushTopic, flushShape)
	if err != nil {
		return err
	}
	var all []*clients.Traffic
	for _, s := range brokers {
		defer s.DeleteTopic(flushTopic) //nolint:errcheck // nothing depends on it
		t := &clients.Traffic{S: s, Window: 1}
		defer t.Close()
		if err := t.Connect(1, clients.Route{Load: l, Dial: clients.Plainly(s.Addr)}); err != nil {
			return err
		}
		all = append(all, t)
	}
	files := flushShape.Partitions * len(brokers[0].PIDs())
	rows, err := b.MeasureTraffic(all, 0, b.Warmup/2,
		suite.Trial{Line: "floor", Run: func() (stats.Sample, error) { return syncFiles(b.Dir, files, l.BatchBytes, b.LatencyTime/6) }},
		suite.Trial{Line: "one sync", Run: func() (stats.Sample, error) { return syncFiles(b.Dir, 1, l.BatchBytes, b.LatencyTime/6) }})
	if err != nil {
		return err
	}
	rows, floor, one := rows[:len(all)], rows[len(all)].P50(), rows[len(all)+1].P50()
	inSyncs := report.Column{Title: "p50 in syncs", Cell: func(s *stats.Series) string { return fmt.Sprintf("%.1f", s.P50().Median/one.Median) }}
	b.Report.Costs(fmt.Sprintf("%s `%s`, %d partitions in a request, %s", number, flushConfig, flushShape.Batches, replicas),
		"batch", rows, slices.Concat(report.LatencyColumns, []report.Column{inSyncs})...)
	b.Report.Note("One producer sends one request at a time. On this disk, one append of %d B with its fsync takes %s ms. "+
		"The floor is the same for %d files side by side: %s ms, or %.1f syncs.",
		l.BatchBytes, one.Format("%.2f"), files, floor.Format("%.2f"), floor.Median/one.Median)
	b.Report.Aim(fmt.Sprintf("time of a request with `%s` against the floor's, %s", flushConfig, replicas), rows[0].P50().Median/floor.Median, flushAim)
	b.Report.RatioAim(fmt.Sprintf("`%s` against Kafka, %s", flushConfig, replicas), rows, "gregor", "kafka", (*stats.Series).CPUEach, 0.5)
	return nil
}

// syncFiles appends to n files and syncs them side by side, again and again for d. The sample has
// the time of these rounds, and no CPU time.
func syncFiles(dir string, n, size int, d time.Duration) (stats.Sample, error) {
	files := make([]*os.File, n)
	for i := range files {
		f, err := os.CreateTemp(dir, "synced-")
		if err != nil {
			return stats.Sample{}, err
		}
		defer os.Remove(f.Name())
		defer f.Close()
		files[i] = f
	}
	defer machine.ManyThreads(n)()
	data := make([]byte, size)
	var took []time.Duration
	start := time.Now()
	for len(took) == 0 || time.Since(start) < d {
		var next atomic.Int32
		began := time.Now()
		err := machine.Parallel(n, func() error {
			f := files[next.Add(1)-1]
			_, err := f.Write(data)
			return cmp.Or(err, f.Sync())
		})
		if err != nil {
			return stats.Sample{}, err
		}
		took = append(took, time.Since(began))
	}
	m := stats.Sample{Amount: int64(len(took) * n), Wall: time.Since(start)}
	m.SetLatency(took)
	return m, nil
}
