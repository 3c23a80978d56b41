package distance

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

const (
	// zoneTrip has no aims, because on two CPUs the work of three brokers, the proxy and the client takes about as long.
	zoneTrip   = 2 * time.Millisecond
	regionTrip = 20 * time.Millisecond
	// asyncCommits are sent without waiting for a response.
	asyncCommits = 20
)

var distantCases = []struct {
	roundTrip  time.Duration
	partitions int
}{{zoneTrip, 1}, {zoneTrip, 12}, {regionTrip, 1}, {regionTrip, 12}}

func inRoundTrips(millis float64, roundTrip time.Duration) float64 {
	return millis / 1e3 / roundTrip.Seconds()
}

// produceDistant has a real producer write to a new topic.
func produceDistant(b *suite.Bench, c *brokers.Cluster, p *clients.RealProducer, roundTrip time.Duration, partitions, rate int) (stats.Sample, error) {
	topic := b.NextTopic("distant")
	if err := c.CreateTopic(topic, slices.Repeat(brokers.Rotations, partitions)[:partitions]); err != nil {
		return stats.Sample{}, err
	}
	if rate == 0 && roundTrip > 0 {
		if err := b.WarmMemory(b.Size); err != nil {
			return stats.Sample{}, err
		}
	}
	c.Proxy.SetRoundTrip(roundTrip)
	m, err := p.Measure(c.Subject(), topic, rate, b.LatencyTime)
	c.Proxy.SetRoundTrip(0)
	b.Logf("  %-8s %s, %s, %d partitions: %.2f MB/s, p50 %.1f ms, p99 %.1f ms", c.Name, p.Name, roundTrip, partitions, m.MegabytesPerSecond(), m.P50, m.P99)
	return m, errors.Join(err, c.Subject().DeleteTopic(topic))
}

// warmDistant warms up the Java producer, and Kafka once for all scenarios. The proxy does not delay, so that Kafka gets many requests.
func warmDistant(b *suite.Bench, java *clients.RealProducer) error {
	if _, err := produceDistant(b, b.Clusters[0], java, 0, brokers.ClusterNodes, 0); err != nil {
		return err
	}
	for _, c := range b.Clusters[1:] {
		if c.Warm {
			continue
		}
		c.Warm = true
		topic := b.NextTopic("warm")
		if err := c.CreateTopic(topic, brokers.Rotations); err != nil {
			return err
		}
		err := b.WarmUp(c.Subject(), 5*b.Warmup/2, func() error {
			_, err := java.Measure(c.Subject(), topic, 10_000, 2*brokers.QuietWindow)
			return err
		})
		if err = errors.Join(err, c.Subject().DeleteTopic(topic)); err != nil {
			return err
		}
	}
	return nil
}

func Throughput(b *suite.Bench) error {
	b.Logf("scenario 27.1: throughput with distant brokers")
	java, err := clients.StartJavaProducer()
	if err != nil {
		return err
	}
	defer java.Stop()
	if err := warmDistant(b, java); err != nil {
		return err
	}
	rows := [][]string{{"", "round trip", "partitions", "MB/s", "CPUs used by the brokers", "by their compiler threads"}}
	for _, at := range distantCases {
		rates := map[string]float64{}
		for _, c := range b.Clusters {
			m, err := produceDistant(b, c, java, at.roundTrip, at.partitions, 0)
			if err != nil {
				return err
			}
			rates[c.Name] = m.MegabytesPerSecond()
			rows = append(rows, []string{
				c.Name, at.roundTrip.String(), fmt.Sprint(at.partitions), fmt.Sprintf("%.2f", m.MegabytesPerSecond()),
				fmt.Sprintf("%.2f", m.CPU.Seconds()/m.Wall.Seconds()), fmt.Sprintf("%.2f", m.Compiler.Seconds()/m.Wall.Seconds()),
			})
		}
		if kafka, ran := rates["kafka"]; ran && at.roundTrip == regionTrip {
			b.Report.LeastAim(fmt.Sprintf("throughput at %s in percent of Kafka's, partitions: %d", at.roundTrip, at.partitions), 100*rates["gregor"]/kafka, 200)
		}
	}
	b.Report.Section("27.1 Distant brokers: throughput of a default Java producer", rows...)
	b.Report.Note("Three replicas, and records of %d B without keys. Each row is one run of %s.", clients.RealRecordBytes, b.LatencyTime)
	return nil
}

func Latency(b *suite.Bench) error {
	b.Logf("scenario 27.2: latency with distant brokers")
	java, err := clients.StartJavaProducer()
	if err != nil {
		return err
	}
	defer java.Stop()
	librdkafka, err := clients.StartPythonProducer("librdkafka")
	if err != nil {
		return err
	}
	defer librdkafka.Stop()
	if err := warmDistant(b, java); err != nil {
		return err
	}
	rates := map[*clients.RealProducer]int{java: 500, librdkafka: 1000}
	rows := [][]string{{"", "client", "round trip", "partitions", "MB/s", "p50, ms", "p99, ms", "p50, round trips", "p99, round trips"}}
	for _, p := range []*clients.RealProducer{java, librdkafka} {
		for _, at := range distantCases {
			for _, c := range b.Clusters {
				m, err := produceDistant(b, c, p, at.roundTrip, at.partitions, rates[p])
				if err != nil {
					return err
				}
				p50, p99 := inRoundTrips(m.P50, at.roundTrip), inRoundTrips(m.P99, at.roundTrip)
				rows = append(rows, []string{
					c.Name, p.Name, at.roundTrip.String(), fmt.Sprint(at.partitions), fmt.Sprintf("%.2f", m.MegabytesPerSecond()),
					fmt.Sprintf("%.1f", m.P50), fmt.Sprintf("%.1f", m.P99), fmt.Sprintf("%.1f", p50), fmt.Sprintf("%.1f", p99),
				})
				if c.Name == "gregor" && at.roundTrip == regionTrip {
					what := fmt.Sprintf(" in round trips of %s, %s, partitions: %d", at.roundTrip, p.Name, at.partitions)
					b.Report.Aim("p50"+what, p50, 2.5)
					b.Report.Aim("p99"+what, p99, 4)
				}
			}
		}
	}
	b.Report.Section("27.2 Distant brokers: latency of default producers", rows...)
	b.Report.Note("Three replicas, and records of %d B without keys: %d a second from Java, and %d from librdkafka. Each row has the records "+
		"that were acknowledged in one run of %s. Where a cluster does not reach the offered rate, a longer run has a higher latency.",
		clients.RealRecordBytes, rates[java], rates[librdkafka], b.LatencyTime)
	return nil
}

func Commits(b *suite.Bench) error {
	b.Logf("scenario 27.3: offset commits with distant brokers")
	rows := [][]string{{"", "round trip", "commits", "ms", "round trips"}}
	for _, c := range b.Clusters {
		group, err := clients.NewCommitter(c, b.NextTopic("committed"))
		if err != nil {
			return err
		}
		defer group.Close()
		if err := group.AwaitGroups(); err != nil {
			return err
		}
		if err := b.WarmUp(c.Subject(), b.Warmup/4, func() error { return group.Flood(asyncCommits) }); err != nil {
			return err
		}
		for _, roundTrip := range []time.Duration{zoneTrip, regionTrip} {
			c.Proxy.SetRoundTrip(roundTrip)
			for _, commits := range []int{1, asyncCommits} {
				millis, err := group.Bursts(b.Reps, commits, 3*roundTrip)
				if err != nil {
					return fmt.Errorf("%s: %w", c.Name, err)
				}
				trips := inRoundTrips(millis.Median, roundTrip)
				rows = append(rows, []string{c.Name, roundTrip.String(), fmt.Sprint(commits), millis.Format("%.1f"), fmt.Sprintf("%.1f", trips)})
				if c.Name == "gregor" && roundTrip == regionTrip && commits == asyncCommits {
					b.Report.Aim(fmt.Sprintf("%d asynchronous commits in round trips of %s", commits, roundTrip), trips, 3)
				}
			}
		}
		c.Proxy.SetRoundTrip(0)
	}
	b.Report.Section("27.3 Distant brokers: asynchronous offset commits", rows...)
	b.Report.Note("The benchmark's client sends the commits on one connection without waiting, like `commitAsync`. The time ends with the last response.")
	return nil
}
