package buckets

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	// holdsMeasured is how many restore points give the length of the hold.
	holdsMeasured = 10
	// pointsProducers share the records. A connection has one request at a time replicated, so a single producer would mostly measure
	// its own queue.
	pointsProducers = 10
)

// pointsCluster is a cluster with many partitions that each have a record, and with steady producers.
type pointsCluster struct {
	*brokers.Cluster
	producers []*clients.Producer
}

// RestorePoints measures what restore points cost producers, and what a cluster loses at the worst moment.
func RestorePoints(b *suite.Bench) error {
	b.Logf("scenario 25.4: restore points with %d partitions", b.Buckets.Partitions)
	defer machine.ManyThreads(BucketThreads)()
	without, err := latencyWithoutPoints(b)
	if err != nil {
		return err
	}
	holds, err := holds(b)
	if err != nil {
		return err
	}
	with, lost, lostTime, err := latencyAndLoss(b)
	if with == nil {
		return err
	}
	b.Report.Section(fmt.Sprintf("25.4 Acknowledgement at %d records/s with restore points, %d brokers, %d partitions, microseconds", clients.SteadyRate, brokers.ClusterNodes, b.Buckets.Partitions),
		append([]string{"", ""}, latencyHeader...),
		append([]string{"gregor", "no bucket"}, latencyCells(without, without)...),
		append([]string{"gregor", fmt.Sprintf("a restore point every %.0f s", b.Buckets.Interval.Seconds())}, latencyCells(with, without)...))
	b.Report.Note("One cluster after the other, with its data in `%s`. Each partition has three replicas and one record. %d producers write with "+
		"acks=all to one more partition, which the backup coordinator leads. The brokers share two CPUs with the client and the bucket, and "+
		"the bucket takes %s for each request.", machine.MemoryFileSystem, pointsProducers, s3server.FarDelay)
	b.Report.TailAim("p99 with restore points", with, without)
	b.Report.Aim(fmt.Sprintf("hold with %d partitions, ms", b.Buckets.Partitions), holds.Median, 5)
	if err != nil { // of the restore, which leaves the figures above valid
		return err
	}
	b.Report.Section("25.4 The hold of a restore point, and the loss when all brokers and disks are gone",
		[]string{"", "hold, ms", "acknowledged records lost", "seconds of records lost"},
		[]string{"gregor", holds.Format("%.2f"), fmt.Sprint(lost), fmt.Sprintf("%.1f", lostTime.Seconds())})
	b.Report.Note("The hold is the greatest `gregor_backup_hold_seconds` of the brokers, for each of %d restore points under the same load. For the "+
		"loss, the cluster of the table above is killed at the worst moment: it uploads a restore point, which the bucket does not get. "+
		"One new broker is then restored, and the producers' records are counted.", holdsMeasured)
	b.Report.Aim("records lost when all is gone, s", lostTime.Seconds(), 90)
	return nil
}

func BackupSettings(k *s3server.Bucket, interval time.Duration) []string {
	return []string{"remote.storage.url=" + k.URL, "remote.backup.enable=true", fmt.Sprint("remote.backup.interval.ms=", interval.Milliseconds())}
}

func startPointsCluster(b *suite.Bench, settings ...string) (_ *pointsCluster, err error) {
	t := b.Tools.With(settings...).With("schema.registry.address=")
	t.ServesHTTP = true
	c := &pointsCluster{}
	if c.Cluster, err = t.NewCluster("gregor", b.MemoryDir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	// This topic comes first, so that a restore point that is taken during the setup has it.
	// The minimum lets the one broker of the restore commit records. Until then, acks=all waits for all three replicas anyway.
	if err := c.CreateTopic("steady", brokers.Rotations[:1], "min.insync.replicas=1"); err != nil {
		return nil, err
	}
	topics := brokers.Numbered("many-", max(b.Buckets.Partitions/brokers.ManyPerTopic, 1))
	if err := c.CreateMany(topics); err != nil {
		return nil, err
	}
	if err := clients.ProduceToEach(c.Nodes[0].Addr, topics, brokers.ManyPerTopic); err != nil {
		return nil, err
	}
	for range pointsProducers {
		p, err := clients.NewSteadyProducer(c.Subject())
		if err != nil {
			return nil, err
		}
		c.producers = append(c.producers, p)
	}
	return c, c.Subject().AwaitRest(b.Waits.Calm)
}

func (c *pointsCluster) stop() {
	for _, p := range c.producers {
		p.C.Close()
	}
	c.Cluster.Stop()
}

// steadyTurn is how long the producers run between two looks at the bucket.
func steadyTurn(b *suite.Bench) time.Duration { return min(time.Second, b.LatencyTime) }

// produceUntil returns the latencies, and when each record was due.
func produceUntil(b *suite.Bench, c *pointsCluster, done func() bool) (l *stats.Latencies, due []time.Time, err error) {
	l = &stats.Latencies{}
	for !done() {
		began := time.Now()
		q, err := c.Subject().Pace(func() ([]time.Duration, error) { return steadily(b, steadyTurn(b), c.producers...) })
		if err != nil {
			return nil, nil, err
		}
		for i := range q.Took {
			due = append(due, began.Add(time.Duration(i)*time.Second/clients.SteadyRate))
		}
		l.Add(q, clients.SteadyRate)
	}
	return l, due, nil
}

func latencyWithoutPoints(b *suite.Bench) (*stats.Latencies, error) {
	c, err := startPointsCluster(b)
	if err != nil {
		return nil, err
	}
	defer c.stop()
	end := time.Now().Add(b.Buckets.Interval)
	l, _, err := produceUntil(b, c, func() bool { return time.Now().After(end) })
	if err == nil {
		b.Logf("  no bucket: p99 %.0f, p99.9 %.0f us", l.Tail(0.99), l.Tail(0.999))
	}
	return l, err
}

// holds has a cluster of its own, because frequent restore points and scrapes would disturb the latencies.
func holds(b *suite.Bench) (stats.Spread, error) {
	k, err := s3server.NewBucket(b.Dir)
	if err != nil {
		return stats.Spread{}, err
	}
	defer k.Close()
	c, err := startPointsCluster(b, BackupSettings(k, ShortInterval)...)
	if err != nil {
		return stats.Spread{}, err
	}
	defer c.stop()
	var holds []float64
	measured := make(chan struct{})
	go func() {
		defer close(measured)
		err = k.AwaitPoints(1) // its hold may have come before the producer
		for err == nil && len(holds) < holdsMeasured {
			var longest float64
			if err = k.AwaitPoints(1); err == nil {
				longest, err = longestHold(c.Cluster)
			}
			holds = append(holds, 1e3*longest)
		}
	}()
	_, _, produceErr := produceUntil(b, c, func() bool {
		select {
		case <-measured:
			return true
		default:
			return false
		}
	})
	<-measured
	b.Logf("  holds: %.2f ms", holds)
	return stats.SpreadOf(holds), errors.Join(err, produceErr)
}

// metric returns the value of a metric without labels, from a broker's HTTP address.
func metric(addr, name string) (float64, error) {
	page, err := brokers.Get("http://" + addr + "/metrics")
	if err != nil {
		return 0, err
	}
	_, rest, found := strings.Cut(string(page), "\n"+name+" ")
	if !found {
		return 0, errors.New("/metrics lacks " + name)
	}
	value, _, _ := strings.Cut(rest, "\n")
	return strconv.ParseFloat(value, 64)
}

func longestHold(c *brokers.Cluster) (seconds float64, err error) {
	for _, addr := range c.HTTP {
		hold, err := metric(addr, "gregor_backup_hold_seconds")
		if err != nil {
			return 0, err
		}
		seconds = max(seconds, hold)
	}
	return seconds, nil
}

// latencyAndLoss produces until a restore point has some of the records, and kills the cluster while it uploads the next one.
func latencyAndLoss(b *suite.Bench) (l *stats.Latencies, lost int, lostTime time.Duration, err error) {
	k, err := s3server.NewBucket(b.Dir)
	if err != nil {
		return nil, 0, 0, err
	}
	defer k.Close()
	k.Set(s3server.BucketFaults{Delay: s3server.FarDelay})
	c, err := startPointsCluster(b, BackupSettings(k, b.Buckets.Interval)...)
	if err != nil {
		return nil, 0, 0, err
	}
	defer c.stop()
	k.Recount()
	l, due, err := produceUntil(b, c, func() bool {
		counts := k.Counted()
		if counts.Points > 0 {
			k.Set(s3server.BucketFaults{Delay: s3server.FarDelay, PointsHang: true})
		}
		return counts.Hung > 0
	})
	if err != nil {
		return nil, 0, 0, err
	}
	b.Logf("  restore points: p99 %.0f, p99.9 %.0f us", l.Tail(0.99), l.Tail(0.999))
	for _, node := range c.Nodes {
		node.Kill()
	}
	kept, err := restoredRecords(b, k, c.producers[0].L)
	if err != nil || kept == len(due) {
		return l, 0, 0, err
	}
	if kept > len(due) {
		return nil, 0, 0, fmt.Errorf("%d records were restored, but only %d were produced", kept, len(due))
	}
	return l, len(due) - kept, due[len(due)-1].Sub(due[kept]), nil
}

// restoredRecords restores a broker and counts the records of a load's partition. The end offset does not tell, because a restore
// leaves a gap.
func restoredRecords(b *suite.Bench, k *s3server.Bucket, l *clients.Load) (int, error) {
	s, _, err := restore(b, k, b.MemoryDir, []string{l.Topic}, 1)
	if err != nil {
		return 0, err
	}
	defer s.Stop()
	c, err := clients.NewConsumer(s, l, math.MaxInt64, machine.Megabyte)
	if err != nil {
		return 0, err
	}
	defer c.C.Close()
	if err := c.Run(); !errors.Is(err, clients.ErrNoBatch) {
		return 0, err
	}
	return int(c.Offsets[0]), nil
}
