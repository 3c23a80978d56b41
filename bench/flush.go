package main

import (
	"cmp"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"time"
)

const (
	flushTopic  = "flushed"
	flushConfig = "flush.messages=1"
	// flushAim is a request's time against that of syncing as many files side by side.
	flushAim = 1.5
)

var flushShape = shape{records: 2, valueBytes: 1000, batches: 16, partitions: 16}

// flushSettings undo equalWork, because both brokers sync here. Kafka and the baseline may not know write.caching.
func flushSettings(subject string) []string {
	if subject == "gregor" {
		return []string{flushConfig, "write.caching=false"}
	}
	return []string{flushConfig}
}

// flushAlone measures flush.messages=1 on one broker.
func (b *bench) flushAlone() error {
	for _, s := range b.brokers() {
		if err := s.createTopic(flushTopic, int32(flushShape.partitions), flushSettings(s.name)...); err != nil {
			return err
		}
	}
	return b.flush("19.1", "one replica", b.brokers())
}

// flushReplicated measures flush.messages=1 on a leader and its two followers.
func (b *bench) flushReplicated() error {
	var all []*subject
	for _, c := range b.clusters {
		if err := c.createTopic(flushTopic, slices.Repeat(rotations[:1], flushShape.partitions), flushSettings(c.name)...); err != nil {
			return err
		}
		all = append(all, c.subject())
	}
	return b.flush("19.2", "three replicas", all)
}

// flush has one producer send one request at a time, and compares a request's time with a sync of the disk.
func (b *bench) flush(number, replicas string, brokers []*subject) error {
	b.logf("scenario %s: %s, %s", number, flushConfig, replicas)
	l, err := newLoad(flushTopic, flushShape)
	if err != nil {
		return err
	}
	var all []*traffic
	for _, s := range brokers {
		defer s.deleteTopic(flushTopic) //nolint:errcheck // nothing depends on it
		t := &traffic{s: s, window: 1}
		defer t.close()
		if err := t.connect(1, route{l, plainly(s.addr)}); err != nil {
			return err
		}
		all = append(all, t)
	}
	files := flushShape.partitions * len(brokers[0].pids())
	rows, err := b.measureTraffic(all, 0, b.warmup/2,
		trial{"floor", func() (sample, error) { return syncFiles(b.dir, files, l.batchBytes, b.latencyTime/6) }},
		trial{"one sync", func() (sample, error) { return syncFiles(b.dir, 1, l.batchBytes, b.latencyTime/6) }})
	if err != nil {
		return err
	}
	rows, floor, one := rows[:len(all)], rows[len(all)].p50(), rows[len(all)+1].p50()
	inSyncs := column{"p50 in syncs", func(s *series) string { return fmt.Sprintf("%.1f", s.p50().median/one.median) }}
	b.report.costs(fmt.Sprintf("%s `%s`, %d partitions in a request, %s", number, flushConfig, flushShape.batches, replicas),
		"batch", rows, slices.Concat(latencyColumns, []column{inSyncs})...)
	b.report.note("One producer sends one request at a time. On this disk, one append of %d B with its fsync takes %s ms. "+
		"The floor is the same for %d files side by side: %s ms, or %.1f syncs.",
		l.batchBytes, one.format("%.2f"), files, floor.format("%.2f"), floor.median/one.median)
	b.report.aim(fmt.Sprintf("time of a request with `%s` against the floor's, %s", flushConfig, replicas), rows[0].p50().median/floor.median, flushAim)
	b.report.ratioAim(fmt.Sprintf("`%s` against Kafka, %s", flushConfig, replicas), rows, "gregor", "kafka", (*series).cpuEach, 0.5)
	return nil
}

// syncFiles appends to n files and syncs them side by side, again and again for d. The sample has
// the time of these rounds, and no CPU time.
func syncFiles(dir string, n, size int, d time.Duration) (sample, error) {
	files := make([]*os.File, n)
	for i := range files {
		f, err := os.CreateTemp(dir, "synced-")
		if err != nil {
			return sample{}, err
		}
		defer os.Remove(f.Name())
		defer f.Close()
		files[i] = f
	}
	defer manyThreads(n)()
	data := make([]byte, size)
	var took []time.Duration
	start := time.Now()
	for len(took) == 0 || time.Since(start) < d {
		var next atomic.Int32
		began := time.Now()
		err := parallel(n, func() error {
			f := files[next.Add(1)-1]
			_, err := f.Write(data)
			return cmp.Or(err, f.Sync())
		})
		if err != nil {
			return sample{}, err
		}
		took = append(took, time.Since(began))
	}
	m := sample{amount: int64(len(took) * n), wall: time.Since(start)}
	m.setLatency(took)
	return m, nil
}
