package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// A cloud's bucket and a distant cluster limit each connection, but hardly their sum. The scenarios of this file give each connection
// a low limit, so that the result depends on how many connections gregor keeps busy, and not on the machine.
const (
	// bucketStream is a tenth of what a connection to S3 carries, in bytes per second.
	bucketStream = 6_000_000
	// Kafka's default send buffer lets a connection carry kafkaStream at a round trip of siteRoundTrip.
	kafkaStream   = 3_400_000
	siteRoundTrip = 60 * time.Millisecond
)

var (
	slowStreams = bucketFaults{delay: farDelay, streamRate: bucketStream}
	wideShape   = shape{records: 63, valueBytes: 1024, batches: 12, partitions: 24}
)

// streamsOf says how many connections at their limit would carry some bytes in a time.
func streamsOf(bytes int64, took time.Duration, limit int) float64 {
	return float64(bytes) / took.Seconds() / float64(limit)
}

// firstBackup also stands for tiered storage, whose objects the same copier uploads.
func (b *bench) firstBackup() error {
	b.logf("scenario 34.1: a first backup")
	s, k, stop, err := b.startTiered(b.dir)
	if err != nil {
		return err
	}
	defer stop()
	f, err := s.fillTopic("old", wideShape, b.size*33/8) // a little more than one object in each partition
	if err != nil {
		return err
	}
	k.set(slowStreams)
	if err := errors.Join(s.broker.Stop(), s.broker.Configure(backupSettings(k, shortInterval)...), s.start()); err != nil {
		return err
	}
	began := time.Now()
	uploadRate, err := rateBetween("the uploads", f.bytes/4, f.bytes*3/4, func() int64 { return k.counted().uploaded })
	if err != nil {
		return err
	}
	if err := await("a complete restore point", func() (bool, error) {
		return harness.Run(b.dir, b.tools.gregor, "tier", "backup", "-b", s.addr) == nil, nil
	}); err != nil {
		return err
	}
	backup, counts := streamsOf(f.bytes, time.Since(began), bucketStream), k.counted()
	repeated := float64(counts.uploaded) / float64(f.bytes)
	s.stop()
	restored, r, err := b.restore(k, b.dir, []string{f.topic}, f.partitions)
	if err != nil {
		return err
	}
	restored.stop()
	uploads, restore := uploadRate/bucketStream, streamsOf(f.bytes, r.download, bucketStream)
	b.report.section(fmt.Sprintf("34.1 A first backup of %d MB in %d partitions, with %d MB/s for each connection", f.bytes/1e6, f.partitions, bucketStream/1_000_000),
		[]string{"", "uploads, in connections", "whole backup, in connections", "most requests at once", "uploaded bytes for each byte of the logs", "restore, in connections"},
		[]string{"gregor", fmt.Sprintf("%.1f", uploads), fmt.Sprintf("%.1f", backup), fmt.Sprint(counts.mostRunning), fmt.Sprintf("%.2f", repeated), fmt.Sprintf("%.1f", restore)})
	b.report.note("The speed of the uploads is that of the middle half. The whole backup includes the wait for a complete restore point.")
	b.report.leastAim("speed of the uploads, in connections", uploads, 10)
	b.report.leastAim("speed of a whole first backup, in connections", backup, 8)
	b.report.aim("uploads of a first backup against the logs", repeated, 1.1)
	b.report.leastAim("speed of a restore, in connections", restore, 10)
	return nil
}

// rateBetween returns the bytes per second with which a count goes from one value to another.
func rateBetween(what string, from, to int64, count func() int64) (float64, error) {
	if err := await(what, func() (bool, error) { return count() >= from, nil }); err != nil {
		return 0, err
	}
	began, before := time.Now(), count()
	err := await(what, func() (bool, error) { return count() >= to, nil })
	return float64(count()-before) / time.Since(began).Seconds(), err
}

func (b *bench) busyBackup() error {
	const streams, intervals = 9, 3
	b.logf("scenario 34.2: the backup of a busy broker")
	k, err := newBucket(b.dir)
	if err != nil {
		return err
	}
	defer k.close()
	defer manyThreads(bucketThreads)()
	k.set(slowStreams)
	interval := 3 * b.latencyTime
	t := b.tools.with(backupSettings(k, interval)...)
	t.servesHTTP = true
	s, err := t.startGregor(b.dir)
	if err != nil {
		return err
	}
	defer s.stop()
	f, err := s.fillTopic("busy", wideShape, 0)
	if err != nil {
		return err
	}
	p, err := newProducer(s, f.load)
	if err != nil {
		return err
	}
	defer p.c.close()
	const requests = 6
	var oldest float64
	began, gap := time.Now(), time.Duration(requests*f.wireBytes)*time.Second/(streams*bucketStream)
	steps, err := repeatFor((intervals+1)*interval, gap, func() error {
		age, err := metric(s.http, "gregor_backup_age_seconds")
		oldest = max(oldest, age/interval.Seconds())
		return errors.Join(err, p.run(requests))
	})
	if err != nil {
		return err
	}
	written := streamsOf(int64(steps)*requests*f.wireBytes, time.Since(began), bucketStream)
	b.report.section(fmt.Sprintf("34.2 The backup of a busy broker, every %v, with %d MB/s for each connection", interval, bucketStream/1_000_000),
		[]string{"", "the producer's speed, in connections", "most requests at once", "highest age of the newest restore point, in intervals"},
		[]string{"gregor", fmt.Sprintf("%.1f", written), fmt.Sprint(k.counted().mostRunning), fmt.Sprintf("%.1f", oldest)})
	b.report.aim("age of a busy broker's restore point, in intervals", oldest, intervals)
	return nil
}

func (b *bench) distantLink() error {
	b.logf("scenario 34.3: a link to a distant source")
	defer manyThreads(proxyThreads)()
	alone, err := b.linkSpeed(coldShape, 2*b.size, 0)
	if err != nil {
		return err
	}
	together, err := b.linkSpeed(shape{records: 63, valueBytes: 1024, batches: 12, partitions: 96}, 4*b.size, kafkaStream)
	if err != nil {
		return err
	}
	b.report.section(fmt.Sprintf("34.3 gregor follow with a round trip of %v", siteRoundTrip),
		[]string{"", "one partition, MB/s", fmt.Sprintf("96 partitions with %.1f MB/s for each connection: speed, in connections", kafkaStream/1e6)},
		[]string{"gregor", fmt.Sprintf("%.0f", alone/1e6), fmt.Sprintf("%.1f", together/kafkaStream)})
	b.report.note("The speeds are those of the second quarter of each copy, when the fetches and their number have grown.")
	b.report.leastAim("a link's speed for one partition, MB/s", alone/1e6, 150)
	b.report.leastAim("a link's speed for many partitions, in connections", together/kafkaStream, 8)
	return nil
}

// linkSpeed returns the bytes per second with which a new broker copies a topic of another broker.
func (b *bench) linkSpeed(sh shape, size int64, streamRate int) (float64, error) {
	source, err := b.tools.onBothCPUs().prepare("gregor", b.dir)
	if err != nil {
		return 0, err
	}
	defer source.stop()
	proxy := delayProxy{streamRate: streamRate}
	defer proxy.close()
	proxy.setRoundTrip(siteRoundTrip)
	far, err := proxy.listen(source.addr)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(source.broker.Configure("advertised.listeners=PLAINTEXT://"+far), source.start()); err != nil {
		return 0, err
	}
	f, err := source.fillTopic("far", sh, size)
	if err != nil {
		return 0, err
	}
	target, err := b.tools.onBothCPUs().startGregor(b.dir)
	if err != nil {
		return 0, err
	}
	defer target.stop()
	if err := b.warmMemory(f.bytes / 2); err != nil {
		return 0, err
	}
	if err := harness.Run(b.dir, b.tools.gregor, "follow", "add", "far", "--source", far, "-b", target.addr); err != nil {
		return 0, err
	}
	return rateBetween("the link's copy", f.bytes/4, f.bytes/2, proxy.forwarded.Load)
}
