package racks

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/s3server"
	"github.com/gregor-broker/gregor/bench/scenario/neighbors"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// AWS's list prices, in dollars. A LIST costs as much as a PUT, and a DELETE is free.
const pricePerByte, pricePerPut, pricePerGet = 0.02 / 1e9, 5 / 1e6, 0.4 / 1e6

const largerJavaBatches = "batch.size=262144 linger.ms=50 max.request.size=4194304"

// zonesProducers have each library at its default settings, and at the recommended settings.
var zonesProducers = []string{
	"Java", "Java " + largerJavaBatches,
	"librdkafka", "librdkafka linger.ms=100",
	"librdkafka enable.idempotence=true", "librdkafka enable.idempotence=true linger.ms=100 batch.size=4000000 message.max.bytes=4000000",
	"franz-go", "franz-go ProducerLinger=100ms",
	"sarama", "sarama Producer.MaxMessageBytes=4000000",
	"kafka-python", "kafka-python batch_size=262144 linger_ms=50 max_request_size=4194304",
}

func zonesProducer(b *suite.Bench) string {
	if b.Tiny {
		return "franz-go"
	}
	// Without the second setting, the load comes to each leader in long bursts, which halves the uploads.
	return "librdkafka linger.ms=100 sticky.partitioning.linger.ms=10"
}

func ZonesMethod(b *suite.Bench) []string {
	delay := func(d s3server.TransferDelay) string {
		return fmt.Sprintf("(%s + %s per MiB) x lognormal(sigma %g)", d.Base, d.PerMiB, d.Sigma)
	}
	return []string{
		fmt.Sprintf("Three brokers in three racks share both CPUs with the clients and the bucket. One producer offers %d records/s of %d B without "+
			"keys to %d partitions with three replicas. Except in 29.4, it is `%s`, with acks=all. Latency counts from when a record was due.",
			zonesRate, clients.RealRecordBytes, zonesPartitions, zonesProducer(b)),
		fmt.Sprintf("The bucket is an S3 server inside the benchmark, on loopback, with TLS. It adds %s to a PUT, and %s to a GET. "+
			"No real cloud was measured.", delay(cloudBucket.Upload), delay(cloudBucket.Download)),
	}
}

// dollarsPerTB is the cost of replication for a terabyte of acknowledged records.
func (m zonesSample) dollarsPerTB() float64 {
	return (float64(m.crossed)*pricePerByte + float64(m.calls.PutsAndLists)*pricePerPut + float64(m.calls.Gets)*pricePerGet) * 1e12 / float64(m.Amount)
}

// zonesRow formats and logs a row, whose cells the format separates with bars.
func zonesRow(b *suite.Bench, format string, args ...any) []string {
	b.Logf("  "+format, args...)
	return strings.Split("gregor | "+fmt.Sprintf(format, args...), " | ")
}

func Cost(b *suite.Bench) error {
	b.Logf("scenario 29.1: cost and latency of replication through a bucket")
	rows := [][]string{{
		"", "replication", "time", "MB/s", "MB between brokers", "PUTs and LISTs", "GETs", "dollars per TB", "p50, ms", "p99, ms",
		"to a consumer: p99, ms", "read from a follower", "CPUs used by the brokers",
	}}
	measure := func(topic string, length time.Duration) (m zonesSample, consumed stats.Sample, err error) {
		err = inZones(b, zonesProducer(b), func(z *zones) error {
			reader, err := z.newFollowerReader(topic)
			if err != nil {
				return err
			}
			var counting atomic.Bool
			var reading sync.WaitGroup
			reading.Go(func() { consumed.SetLatency(reader.ages(&counting)) })
			m, err = z.produce(topic, length, func(wait func() error) error {
				counting.Store(true)
				defer counting.Store(false)
				return wait()
			})
			reader.Close()
			reading.Wait()
			if err == nil && reader.fromFollower.Load() == 0 && !b.Tiny {
				return errors.New("the consumer got no record from a follower")
			}
			rows = append(rows, zonesRow(b, "%s | %s | %.1f | %.1f | %d | %d | %.2f | %.0f | %.0f | %.0f | %d%% | %.2f", topic, length,
				m.MegabytesPerSecond(), float64(m.crossed)/1e6, m.calls.PutsAndLists, m.calls.Gets, m.dollarsPerTB(), m.P50, m.P99,
				consumed.P99, 100*reader.fromFollower.Load()/max(reader.all.Load(), 1), m.CPU.Seconds()/length.Seconds()))
			return err
		}, (*brokers.Cluster).UseProxy)
		return m, consumed, err
	}
	direct, _, err := measure(directTopic, 2*b.LatencyTime)
	if err != nil {
		return err
	}
	relayed, consumed, err := measure(bucketTopic, 10*b.LatencyTime)
	if err != nil {
		return err
	}
	b.Report.Section("29.1 Cost and latency", rows...)
	b.Report.Note("A TCP proxy counts the bytes on the inter-broker listeners, and the S3 server counts the calls. The prices are $%g for a GB, "+
		"$%g for a million PUTs or LISTs, and $%g for a million GETs. The consumer is franz-go, and reads two partitions whose leaders are in other "+
		"racks. Its latency counts from a record's timestamp.", pricePerByte*1e9, pricePerPut*1e6, pricePerGet*1e6)
	b.Report.Aim("cost in percent of direct replication", 100*relayed.dollarsPerTB()/direct.dollarsPerTB(), 17)
	b.Report.Aim("acks=all, p50, ms", relayed.P50, 550)
	b.Report.Aim("acks=all, p99, ms", relayed.P99, 1000)
	b.Report.Aim("producer to a consumer on a follower, p99, ms", consumed.P99, 1500)
	return nil
}

func Hang(b *suite.Bench) error {
	b.Logf("scenario 29.2: the bucket for replication hangs")
	rows := [][]string{{"", "hanging calls", "longest wait, ms"}}
	for _, method := range []string{http.MethodPut, http.MethodGet} {
		hanging := cloudBucket
		hanging.HangingMethod = method
		var millis []float64
		for range b.FewReps() {
			err := inZones(b, zonesProducer(b), func(z *zones) error {
				z.usual.Flush = true
				m, err := z.produce(bucketTopic, b.LatencyTime*4/3, func(wait func() error) error {
					z.bucket.Set(hanging)
					return wait()
				})
				if err == nil && m.calls.Hung == 0 && !b.Tiny {
					return errors.New("the brokers did not use the bucket")
				}
				millis = append(millis, m.longest.Seconds()*1e3)
				return err
			})
			if err != nil {
				return err
			}
		}
		rows = append(rows, zonesRow(b, "%s | %s", method, stats.SpreadOf(millis).Format("%.0f")))
		b.Report.Aim("longest wait when each "+method+" hangs, ms", slices.Max(millis), 2500)
	}
	b.Report.Section("29.2 The bucket hangs", rows...)
	b.Report.Note("The bucket begins to hang under load, and hangs until all records are acknowledged. Median (least–most) of %d clusters.", b.FewReps())
	return nil
}

func Beside(b *suite.Bench) error {
	b.Logf("scenario 29.3: small writes beside replication through a bucket")
	return inZones(b, zonesProducer(b), func(z *zones) (err error) {
		if err := z.CreateTopic("steady", brokers.Rotations[:1]); err != nil {
			return err
		}
		row := &neighbors.BesideRow{S: z.Subject()}
		if row.Writer, err = clients.StartWriter(row.S.Addr, b.Exclusive); err != nil {
			return err
		}
		defer row.Writer.Stop()
		topics := []string{directTopic, bucketTopic}
		var beside [2]stats.Latencies
		var rates, puts [2][]float64
		for turn := range len(topics) * b.FewReps() {
			time.Sleep(b.Waits.Calm)
			if _, err := neighbors.MeasureInto(b, &row.Alone, row)(machine.Sleeping(b.LatencyTime / 2)); err != nil {
				return err
			}
			i := turn % len(topics)
			m, err := z.produce(topics[i], b.LatencyTime, func(wait func() error) error {
				_, err := neighbors.MeasureInto(b, &beside[i], row)(wait)
				return err
			})
			if err != nil {
				return err
			}
			rates[i], puts[i] = append(rates[i], m.MegabytesPerSecond()), append(puts[i], float64(m.calls.PutsAndLists)/m.Wall.Seconds())
		}
		cells := func(load string, l *stats.Latencies, rate, puts string) []string {
			return zonesRow(b, "%s | %.2f | %.2f | %.2f | %s | %s | %.1f%%", load, l.Tail(0.5)/1e3, l.Tail(0.9)/1e3, l.Tail(0.99)/1e3, rate, puts, 100*l.MostStolen)
		}
		rows := [][]string{{"", "load", "p50", "p90", "p99", "the load, MB/s", "PUTs per second", "stolen at most"}, cells("none", &row.Alone, "-", "-")}
		for i, topic := range topics {
			rows = append(rows, cells(topic, &beside[i], stats.SpreadOf(rates[i]).Format("%.1f"), stats.SpreadOf(puts[i]).Format("%.0f")))
		}
		b.Report.Section(fmt.Sprintf("29.3 Small writes to another topic (%d records/s, 100 B, acks=all), milliseconds", clients.SteadyRate), rows...)
		b.Report.TailAim("p99 of another topic", &beside[1], &row.Alone)
		return nil
	})
}

func Clients(b *suite.Bench) error {
	b.Logf("scenario 29.4: producers of a topic that replicates through a bucket")
	producers, length := b.Producers, 3*b.LatencyTime
	if producers == nil {
		producers = zonesProducers
	}
	rows := [][]string{{"", "producer and settings", "acknowledged MB/s", "p50, ms", "p99, ms", "dollars per TB"}}
	for _, producer := range producers {
		err := inZones(b, producer, func(z *zones) error {
			m, err := z.produce(bucketTopic, length, justWait)
			rows = append(rows, zonesRow(b, "`%s` | %.1f | %.0f | %.0f | %.1f", producer, m.MegabytesPerSecond(), m.P50, m.P99, m.dollarsPerTB()))
			return err
		}, (*brokers.Cluster).UseProxy)
		if err != nil {
			return err
		}
	}
	b.Report.Section("29.4 Producers", rows...)
	b.Report.Note("Each row has the records that were acknowledged in one run of %s. Where a producer does not reach the offered rate, a longer "+
		"run has a higher latency. Direct replication costs about $%.0f per TB. The topic has `%s`.", length, 2*pricePerByte*1e12, largeBatches)
	return nil
}

func JavaWithKeys(b *suite.Bench) error {
	b.Logf("scenario 29.5: a Java producer with keys")
	rows := [][]string{{"", "partitions", "offered MB/s", "settings", "acknowledged MB/s", "p50, ms", "dollars per TB"}}
	for _, load := range []struct{ partitions, rate int }{{1, 1500}, {12, 8000}, {100, 8000}} {
		err := inZones(b, "Java", func(z *zones) error {
			const topic = "keys"
			replicas := slices.Repeat(brokers.Rotations, load.partitions)[:load.partitions]
			if err := z.CreateTopic(topic, replicas, "bucket.replication.enable=true"); err != nil {
				return err
			}
			for _, settings := range []string{"", largerJavaBatches, largerJavaBatches + " buffer.memory=160000000"} {
				z.usual.Settings, z.usual.Rate = "keys=true "+settings, load.rate
				m, err := z.produce(topic, 3*b.LatencyTime, justWait)
				if err != nil {
					return err
				}
				rows = append(rows, zonesRow(b, "%d | %.1f | `%s` | %.2f | %.0f | %.1f", load.partitions, float64(load.rate)*clients.RealRecordBytes/1e6,
					z.usual.Settings, m.MegabytesPerSecond(), m.P50, m.dollarsPerTB()))
			}
			return nil
		}, (*brokers.Cluster).UseProxy)
		if err != nil {
			return err
		}
	}
	b.Report.Section("29.5 A Java producer with keys", rows...)
	return nil
}
