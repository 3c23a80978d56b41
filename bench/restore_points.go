package main

import (
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"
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
	*cluster
	producers []*producer
}

// restorePoints measures what restore points cost producers, and what a cluster loses at the worst moment.
func (b *bench) restorePoints() error {
	b.logf("scenario 25.4: restore points with %d partitions", b.buckets.partitions)
	defer manyThreads(bucketThreads)()
	without, err := b.latencyWithoutPoints()
	if err != nil {
		return err
	}
	holds, err := b.holds()
	if err != nil {
		return err
	}
	with, lost, lostTime, err := b.latencyAndLoss()
	if with == nil {
		return err
	}
	b.report.section(fmt.Sprintf("25.4 Acknowledgement at %d records/s with restore points, %d brokers, %d partitions, microseconds", steadyRate, clusterNodes, b.buckets.partitions),
		append([]string{"", ""}, latencyHeader...),
		append([]string{"gregor", "no bucket"}, latencyCells(without, without)...),
		append([]string{"gregor", fmt.Sprintf("a restore point every %.0f s", b.buckets.interval.Seconds())}, latencyCells(with, without)...))
	b.report.note("One cluster after the other, with its data in `%s`. Each partition has three replicas and one record. %d producers write with "+
		"acks=all to one more partition, which the backup coordinator leads. The brokers share two CPUs with the client and the bucket, and "+
		"the bucket takes %s for each request.", memoryFileSystem, pointsProducers, farDelay)
	b.report.tailAim("p99 with restore points", with, without)
	b.report.aim(fmt.Sprintf("hold with %d partitions, ms", b.buckets.partitions), holds.median, 5)
	if err != nil { // of the restore, which leaves the figures above valid
		return err
	}
	b.report.section("25.4 The hold of a restore point, and the loss when all brokers and disks are gone",
		[]string{"", "hold, ms", "acknowledged records lost", "seconds of records lost"},
		[]string{"gregor", holds.format("%.2f"), fmt.Sprint(lost), fmt.Sprintf("%.1f", lostTime.Seconds())})
	b.report.note("The hold is the greatest `gregor_backup_hold_seconds` of the brokers, for each of %d restore points under the same load. For the "+
		"loss, the cluster of the table above is killed at the worst moment: it uploads a restore point, which the bucket does not get. "+
		"One new broker is then restored, and the producers' records are counted.", holdsMeasured)
	b.report.aim("records lost when all is gone, s", lostTime.Seconds(), 90)
	return nil
}

func backupSettings(k *bucket, interval time.Duration) []string {
	return []string{"remote.storage.url=" + k.url, "remote.backup.enable=true", fmt.Sprint("remote.backup.interval.ms=", interval.Milliseconds())}
}

func (b *bench) startPointsCluster(settings ...string) (_ *pointsCluster, err error) {
	t := b.tools.with(settings...).with("schema.registry.address=")
	t.servesHTTP = true
	c := &pointsCluster{}
	if c.cluster, err = t.newCluster("gregor", b.memoryDir); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			c.stop()
		}
	}()
	// This topic comes first, so that a restore point that is taken during the setup has it.
	// The minimum lets the one broker of the restore commit records. Until then, acks=all waits for all three replicas anyway.
	if err := c.createTopic("steady", rotations[:1], "min.insync.replicas=1"); err != nil {
		return nil, err
	}
	topics := numbered("many-", max(b.buckets.partitions/manyPerTopic, 1))
	if err := c.createMany(topics); err != nil {
		return nil, err
	}
	if err := produceToEach(c.Nodes[0].Addr, topics, manyPerTopic); err != nil {
		return nil, err
	}
	for range pointsProducers {
		p, err := newSteadyProducer(c.subject())
		if err != nil {
			return nil, err
		}
		c.producers = append(c.producers, p)
	}
	return c, c.subject().awaitRest(b.waits.calm)
}

func (c *pointsCluster) stop() {
	for _, p := range c.producers {
		p.c.close()
	}
	c.cluster.stop()
}

// steadyTurn is how long the producers run between two looks at the bucket.
func (b *bench) steadyTurn() time.Duration { return min(time.Second, b.latencyTime) }

// produceUntil returns the latencies, and when each record was due.
func (b *bench) produceUntil(c *pointsCluster, done func() bool) (l *latencies, due []time.Time, err error) {
	l = &latencies{}
	for !done() {
		began := time.Now()
		q, err := c.subject().pace(func() ([]time.Duration, error) { return b.steadily(b.steadyTurn(), c.producers...) })
		if err != nil {
			return nil, nil, err
		}
		for i := range q.took {
			due = append(due, began.Add(time.Duration(i)*time.Second/steadyRate))
		}
		l.add(q, steadyRate)
	}
	return l, due, nil
}

func (b *bench) latencyWithoutPoints() (*latencies, error) {
	c, err := b.startPointsCluster()
	if err != nil {
		return nil, err
	}
	defer c.stop()
	end := time.Now().Add(b.buckets.interval)
	l, _, err := b.produceUntil(c, func() bool { return time.Now().After(end) })
	if err == nil {
		b.logf("  no bucket: p99 %.0f, p99.9 %.0f us", l.tail(0.99), l.tail(0.999))
	}
	return l, err
}

// holds has a cluster of its own, because frequent restore points and scrapes would disturb the latencies.
func (b *bench) holds() (spread, error) {
	k, err := newBucket(b.dir)
	if err != nil {
		return spread{}, err
	}
	defer k.close()
	c, err := b.startPointsCluster(backupSettings(k, shortInterval)...)
	if err != nil {
		return spread{}, err
	}
	defer c.stop()
	var holds []float64
	measured := make(chan struct{})
	go func() {
		defer close(measured)
		err = k.awaitPoints(1) // its hold may have come before the producer
		for err == nil && len(holds) < holdsMeasured {
			var longest float64
			if err = k.awaitPoints(1); err == nil {
				longest, err = c.longestHold()
			}
			holds = append(holds, 1e3*longest)
		}
	}()
	_, _, produceErr := b.produceUntil(c, func() bool {
		select {
		case <-measured:
			return true
		default:
			return false
		}
	})
	<-measured
	b.logf("  holds: %.2f ms", holds)
	return spreadOf(holds), errors.Join(err, produceErr)
}

// metric returns the value of a metric without labels, from a broker's HTTP address.
func metric(addr, name string) (float64, error) {
	page, err := get("http://" + addr + "/metrics")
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

func (c *cluster) longestHold() (seconds float64, err error) {
	for _, addr := range c.http {
		hold, err := metric(addr, "gregor_backup_hold_seconds")
		if err != nil {
			return 0, err
		}
		seconds = max(seconds, hold)
	}
	return seconds, nil
}

// latencyAndLoss produces until a restore point has some of the records, and kills the cluster while it uploads the next one.
func (b *bench) latencyAndLoss() (l *latencies, lost int, lostTime time.Duration, err error) {
	k, err := newBucket(b.dir)
	if err != nil {
		return nil, 0, 0, err
	}
	defer k.close()
	k.set(bucketFaults{delay: farDelay})
	c, err := b.startPointsCluster(backupSettings(k, b.buckets.interval)...)
	if err != nil {
		return nil, 0, 0, err
	}
	defer c.stop()
	k.recount()
	l, due, err := b.produceUntil(c, func() bool {
		counts := k.counted()
		if counts.points > 0 {
			k.set(bucketFaults{delay: farDelay, pointsHang: true})
		}
		return counts.hung > 0
	})
	if err != nil {
		return nil, 0, 0, err
	}
	b.logf("  restore points: p99 %.0f, p99.9 %.0f us", l.tail(0.99), l.tail(0.999))
	for _, node := range c.Nodes {
		node.Kill()
	}
	kept, err := b.restoredRecords(k, c.producers[0].l)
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
func (b *bench) restoredRecords(k *bucket, l *load) (int, error) {
	s, _, err := b.restore(k, b.memoryDir, []string{l.topic}, 1)
	if err != nil {
		return 0, err
	}
	defer s.stop()
	c, err := newConsumer(s, l, math.MaxInt64, megabyte)
	if err != nil {
		return 0, err
	}
	defer c.c.close()
	if err := c.run(); !errors.Is(err, errNoBatch) {
		return 0, err
	}
	return int(c.offsets[0]), nil
}
