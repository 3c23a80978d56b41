package buckets

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/delayproxy"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/suite"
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
	slowStreams = s3server.BucketFaults{Delay: s3server.FarDelay, StreamRate: bucketStream}
	wideShape   = clients.Shape{Records: 63, ValueBytes: 1024, Batches: 12, Partitions: 24}
)

// streamsOf says how many connections at their limit would carry some bytes in a time.
func streamsOf(bytes int64, took time.Duration, limit int) float64 {
	return float64(bytes) / took.Seconds() / float64(limit)
}

// FirstBackup also stands for tiered storage, whose objects the same copier uploads.
func FirstBackup(b *suite.Bench) error {
	b.Logf("scenario 34.1: a first backup")
	s, k, stop, err := startTiered(b, b.Dir)
	if err != nil {
		return err
	}
	defer stop()
	f, err := clients.FillTopic(s, "old", wideShape, b.Size*33/8) // a little more than one object in each partition
	if err != nil {
		return err
	}
	k.Set(slowStreams)
	if err := errors.Join(s.Broker.Stop(), s.Broker.Configure(BackupSettings(k, ShortInterval)...), s.Start()); err != nil {
		return err
	}
	began := time.Now()
	uploadRate, err := rateBetween("the uploads", f.Bytes/4, f.Bytes*3/4, func() int64 { return k.Counted().Uploaded })
	if err != nil {
		return err
	}
	if err := machine.Await("a complete restore point", func() (bool, error) {
		return harness.Run(b.Dir, b.Tools.Gregor, "tier", "backup", "-b", s.Addr) == nil, nil
	}); err != nil {
		return err
	}
	backup, counts := streamsOf(f.Bytes, time.Since(began), bucketStream), k.Counted()
	repeated := float64(counts.Uploaded) / float64(f.Bytes)
	s.Stop()
	restored, r, err := restore(b, k, b.Dir, []string{f.Topic}, f.Partitions)
	if err != nil {
		return err
	}
	restored.Stop()
	uploads, restore := uploadRate/bucketStream, streamsOf(f.Bytes, r.download, bucketStream)
	b.Report.Section(fmt.Sprintf("34.1 A first backup of %d MB in %d partitions, with %d MB/s for each connection", f.Bytes/1e6, f.Partitions, bucketStream/1_000_000),
		[]string{"", "uploads, in connections", "whole backup, in connections", "most requests at once", "uploaded bytes for each byte of the logs", "restore, in connections"},
		[]string{"gregor", fmt.Sprintf("%.1f", uploads), fmt.Sprintf("%.1f", backup), fmt.Sprint(counts.MostRunning), fmt.Sprintf("%.2f", repeated), fmt.Sprintf("%.1f", restore)})
	b.Report.Note("The speed of the uploads is that of the middle half. The whole backup includes the wait for a complete restore point.")
	b.Report.LeastAim("speed of the uploads, in connections", uploads, 10)
	b.Report.LeastAim("speed of a whole first backup, in connections", backup, 8)
	b.Report.Aim("uploads of a first backup against the logs", repeated, 1.1)
	b.Report.LeastAim("speed of a restore, in connections", restore, 10)
	return nil
}

// rateBetween returns the bytes per second with which a count goes from one value to another.
func rateBetween(what string, from, to int64, count func() int64) (float64, error) {
	if err := machine.Await(what, func() (bool, error) { return count() >= from, nil }); err != nil {
		return 0, err
	}
	began, before := time.Now(), count()
	err := machine.Await(what, func() (bool, error) { return count() >= to, nil })
	return float64(count()-before) / time.Since(began).Seconds(), err
}

func BusyBackup(b *suite.Bench) error {
	const streams, intervals = 9, 3
	b.Logf("scenario 34.2: the backup of a busy broker")
	k, err := s3server.NewBucket(b.Dir)
	if err != nil {
		return err
	}
	defer k.Close()
	defer machine.ManyThreads(BucketThreads)()
	k.Set(slowStreams)
	interval := 3 * b.LatencyTime
	t := b.Tools.With(BackupSettings(k, interval)...)
	t.ServesHTTP = true
	s, err := t.StartGregor(b.Dir)
	if err != nil {
		return err
	}
	defer s.Stop()
	f, err := clients.FillTopic(s, "busy", wideShape, 0)
	if err != nil {
		return err
	}
	p, err := clients.NewProducer(s, f.Load)
	if err != nil {
		return err
	}
	defer p.C.Close()
	const requests = 6
	var oldest float64
	began, gap := time.Now(), time.Duration(requests*f.WireBytes)*time.Second/(streams*bucketStream)
	steps, err := machine.RepeatFor((intervals+1)*interval, gap, func() error {
		age, err := metric(s.HTTP, "gregor_backup_age_seconds")
		oldest = max(oldest, age/interval.Seconds())
		return errors.Join(err, p.Run(requests))
	})
	if err != nil {
		return err
	}
	written := streamsOf(int64(steps)*requests*f.WireBytes, time.Since(began), bucketStream)
	b.Report.Section(fmt.Sprintf("34.2 The backup of a busy broker, every %v, with %d MB/s for each connection", interval, bucketStream/1_000_000),
		[]string{"", "the producer's speed, in connections", "most requests at once", "highest age of the newest restore point, in intervals"},
		[]string{"gregor", fmt.Sprintf("%.1f", written), fmt.Sprint(k.Counted().MostRunning), fmt.Sprintf("%.1f", oldest)})
	b.Report.Aim("age of a busy broker's restore point, in intervals", oldest, intervals)
	return nil
}

func DistantLink(b *suite.Bench) error {
	b.Logf("scenario 34.3: a link to a distant source")
	defer machine.ManyThreads(delayproxy.ProxyThreads)()
	alone, err := linkSpeed(b, ColdShape, 2*b.Size, 0)
	if err != nil {
		return err
	}
	together, err := linkSpeed(b, clients.Shape{Records: 63, ValueBytes: 1024, Batches: 12, Partitions: 96}, 4*b.Size, kafkaStream)
	if err != nil {
		return err
	}
	b.Report.Section(fmt.Sprintf("34.3 gregor follow with a round trip of %v", siteRoundTrip),
		[]string{"", "one partition, MB/s", fmt.Sprintf("96 partitions with %.1f MB/s for each connection: speed, in connections", kafkaStream/1e6)},
		[]string{"gregor", fmt.Sprintf("%.0f", alone/1e6), fmt.Sprintf("%.1f", together/kafkaStream)})
	b.Report.Note("The speeds are those of the second quarter of each copy, when the fetches and their number have grown.")
	b.Report.LeastAim("a link's speed for one partition, MB/s", alone/1e6, 150)
	b.Report.LeastAim("a link's speed for many partitions, in connections", together/kafkaStream, 8)
	return nil
}

// linkSpeed returns the bytes per second with which a new broker copies a topic of another broker.
func linkSpeed(b *suite.Bench, sh clients.Shape, size int64, streamRate int) (float64, error) {
	source, err := b.Tools.OnBothCPUs().Prepare("gregor", b.Dir)
	if err != nil {
		return 0, err
	}
	defer source.Stop()
	proxy := delayproxy.Proxy{StreamRate: streamRate}
	defer proxy.Close()
	proxy.SetRoundTrip(siteRoundTrip)
	far, err := proxy.Listen(source.Addr)
	if err != nil {
		return 0, err
	}
	if err := errors.Join(source.Broker.Configure("advertised.listeners=PLAINTEXT://"+far), source.Start()); err != nil {
		return 0, err
	}
	f, err := clients.FillTopic(source, "far", sh, size)
	if err != nil {
		return 0, err
	}
	target, err := b.Tools.OnBothCPUs().StartGregor(b.Dir)
	if err != nil {
		return 0, err
	}
	defer target.Stop()
	if err := b.WarmMemory(f.Bytes / 2); err != nil {
		return 0, err
	}
	if err := harness.Run(b.Dir, b.Tools.Gregor, "follow", "add", "far", "--source", far, "-b", target.Addr); err != nil {
		return 0, err
	}
	return rateBetween("the link's copy", f.Bytes/4, f.Bytes/2, proxy.Forwarded.Load)
}
