package main

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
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

func (b *bench) zonesProducer() string {
	if b.tiny {
		return "franz-go"
	}
	// Without the second setting, the load comes to each leader in long bursts, which halves the uploads.
	return "librdkafka linger.ms=100 sticky.partitioning.linger.ms=10"
}

func (b *bench) zonesMethod() []string {
	delay := func(d transferDelay) string {
		return fmt.Sprintf("(%s + %s per MiB) x lognormal(sigma %g)", d.base, d.perMiB, d.sigma)
	}
	return []string{
		fmt.Sprintf("Three brokers in three racks share both CPUs with the clients and the bucket. One producer offers %d records/s of %d B without "+
			"keys to %d partitions with three replicas. Except in 29.4, it is `%s`, with acks=all. Latency counts from when a record was due.",
			zonesRate, realRecordBytes, zonesPartitions, b.zonesProducer()),
		fmt.Sprintf("The bucket is an S3 server inside the benchmark, on loopback, with TLS. It adds %s to a PUT, and %s to a GET. "+
			"No real cloud was measured.", delay(cloudBucket.upload), delay(cloudBucket.download)),
	}
}

// dollarsPerTB is the cost of replication for a terabyte of acknowledged records.
func (m zonesSample) dollarsPerTB() float64 {
	return (float64(m.crossed)*pricePerByte + float64(m.calls.putsAndLists)*pricePerPut + float64(m.calls.gets)*pricePerGet) * 1e12 / float64(m.amount)
}

// zonesRow formats and logs a row, whose cells the format separates with bars.
func (b *bench) zonesRow(format string, args ...any) []string {
	b.logf("  "+format, args...)
	return strings.Split("gregor | "+fmt.Sprintf(format, args...), " | ")
}

func (b *bench) zonesCost() error {
	b.logf("scenario 29.1: cost and latency of replication through a bucket")
	rows := [][]string{{
		"", "replication", "time", "MB/s", "MB between brokers", "PUTs and LISTs", "GETs", "dollars per TB", "p50, ms", "p99, ms",
		"to a consumer: p99, ms", "read from a follower", "CPUs used by the brokers",
	}}
	measure := func(topic string, length time.Duration) (m zonesSample, consumed sample, err error) {
		err = b.inZones(b.zonesProducer(), func(z *zones) error {
			reader, err := z.newFollowerReader(topic)
			if err != nil {
				return err
			}
			var counting atomic.Bool
			var reading sync.WaitGroup
			reading.Go(func() { consumed.setLatency(reader.ages(&counting)) })
			m, err = z.produce(topic, length, func(wait func() error) error {
				counting.Store(true)
				defer counting.Store(false)
				return wait()
			})
			reader.Close()
			reading.Wait()
			if err == nil && reader.fromFollower.Load() == 0 && !b.tiny {
				return errors.New("the consumer got no record from a follower")
			}
			rows = append(rows, b.zonesRow("%s | %s | %.1f | %.1f | %d | %d | %.2f | %.0f | %.0f | %.0f | %d%% | %.2f", topic, length,
				m.megabytesPerSecond(), float64(m.crossed)/1e6, m.calls.putsAndLists, m.calls.gets, m.dollarsPerTB(), m.p50, m.p99,
				consumed.p99, 100*reader.fromFollower.Load()/max(reader.all.Load(), 1), m.cpu.Seconds()/length.Seconds()))
			return err
		}, (*cluster).useProxy)
		return m, consumed, err
	}
	direct, _, err := measure(directTopic, 2*b.latencyTime)
	if err != nil {
		return err
	}
	relayed, consumed, err := measure(bucketTopic, 10*b.latencyTime)
	if err != nil {
		return err
	}
	b.report.section("29.1 Cost and latency", rows...)
	b.report.note("A TCP proxy counts the bytes on the inter-broker listeners, and the S3 server counts the calls. The prices are $%g for a GB, "+
		"$%g for a million PUTs or LISTs, and $%g for a million GETs. The consumer is franz-go, and reads two partitions whose leaders are in other "+
		"racks. Its latency counts from a record's timestamp.", pricePerByte*1e9, pricePerPut*1e6, pricePerGet*1e6)
	b.report.aim("cost in percent of direct replication", 100*relayed.dollarsPerTB()/direct.dollarsPerTB(), 17)
	b.report.aim("acks=all, p50, ms", relayed.p50, 550)
	b.report.aim("acks=all, p99, ms", relayed.p99, 1000)
	b.report.aim("producer to a consumer on a follower, p99, ms", consumed.p99, 1500)
	return nil
}

func (b *bench) zonesHang() error {
	b.logf("scenario 29.2: the bucket for replication hangs")
	rows := [][]string{{"", "hanging calls", "longest wait, ms"}}
	for _, method := range []string{http.MethodPut, http.MethodGet} {
		hanging := cloudBucket
		hanging.hangingMethod = method
		var millis []float64
		for range b.fewReps() {
			err := b.inZones(b.zonesProducer(), func(z *zones) error {
				z.usual.flush = true
				m, err := z.produce(bucketTopic, b.latencyTime*4/3, func(wait func() error) error {
					z.bucket.set(hanging)
					return wait()
				})
				if err == nil && m.calls.hung == 0 && !b.tiny {
					return errors.New("the brokers did not use the bucket")
				}
				millis = append(millis, m.longest.Seconds()*1e3)
				return err
			})
			if err != nil {
				return err
			}
		}
		rows = append(rows, b.zonesRow("%s | %s", method, spreadOf(millis).format("%.0f")))
		b.report.aim("longest wait when each "+method+" hangs, ms", slices.Max(millis), 2500)
	}
	b.report.section("29.2 The bucket hangs", rows...)
	b.report.note("The bucket begins to hang under load, and hangs until all records are acknowledged. Median (least–most) of %d clusters.", b.fewReps())
	return nil
}

func (b *bench) zonesBeside() error {
	b.logf("scenario 29.3: small writes beside replication through a bucket")
	return b.inZones(b.zonesProducer(), func(z *zones) (err error) {
		if err := z.createTopic("steady", rotations[:1]); err != nil {
			return err
		}
		row := &besideRow{s: z.subject()}
		if row.writer, err = startWriter(row.s.addr, b.exclusive); err != nil {
			return err
		}
		defer row.writer.stop()
		topics := []string{directTopic, bucketTopic}
		var beside [2]latencies
		var rates, puts [2][]float64
		for turn := range len(topics) * b.fewReps() {
			time.Sleep(b.waits.calm)
			if _, err := b.measureInto(&row.alone, row)(sleeping(b.latencyTime / 2)); err != nil {
				return err
			}
			i := turn % len(topics)
			m, err := z.produce(topics[i], b.latencyTime, func(wait func() error) error {
				_, err := b.measureInto(&beside[i], row)(wait)
				return err
			})
			if err != nil {
				return err
			}
			rates[i], puts[i] = append(rates[i], m.megabytesPerSecond()), append(puts[i], float64(m.calls.putsAndLists)/m.wall.Seconds())
		}
		cells := func(load string, l *latencies, rate, puts string) []string {
			return b.zonesRow("%s | %.2f | %.2f | %.2f | %s | %s | %.1f%%", load, l.tail(0.5)/1e3, l.tail(0.9)/1e3, l.tail(0.99)/1e3, rate, puts, 100*l.mostStolen)
		}
		rows := [][]string{{"", "load", "p50", "p90", "p99", "the load, MB/s", "PUTs per second", "stolen at most"}, cells("none", &row.alone, "-", "-")}
		for i, topic := range topics {
			rows = append(rows, cells(topic, &beside[i], spreadOf(rates[i]).format("%.1f"), spreadOf(puts[i]).format("%.0f")))
		}
		b.report.section(fmt.Sprintf("29.3 Small writes to another topic (%d records/s, 100 B, acks=all), milliseconds", steadyRate), rows...)
		b.report.tailAim("p99 of another topic", &beside[1], &row.alone)
		return nil
	})
}

func (b *bench) zonesClients() error {
	b.logf("scenario 29.4: producers of a topic that replicates through a bucket")
	producers, length := b.producers, 3*b.latencyTime
	if producers == nil {
		producers = zonesProducers
	}
	rows := [][]string{{"", "producer and settings", "acknowledged MB/s", "p50, ms", "p99, ms", "dollars per TB"}}
	for _, producer := range producers {
		err := b.inZones(producer, func(z *zones) error {
			m, err := z.produce(bucketTopic, length, justWait)
			rows = append(rows, b.zonesRow("`%s` | %.1f | %.0f | %.0f | %.1f", producer, m.megabytesPerSecond(), m.p50, m.p99, m.dollarsPerTB()))
			return err
		}, (*cluster).useProxy)
		if err != nil {
			return err
		}
	}
	b.report.section("29.4 Producers", rows...)
	b.report.note("Each row has the records that were acknowledged in one run of %s. Where a producer does not reach the offered rate, a longer "+
		"run has a higher latency. Direct replication costs about $%.0f per TB. The topic has `%s`.", length, 2*pricePerByte*1e12, largeBatches)
	return nil
}

func (b *bench) zonesJavaWithKeys() error {
	b.logf("scenario 29.5: a Java producer with keys")
	rows := [][]string{{"", "partitions", "offered MB/s", "settings", "acknowledged MB/s", "p50, ms", "dollars per TB"}}
	for _, load := range []struct{ partitions, rate int }{{1, 1500}, {12, 8000}, {100, 8000}} {
		err := b.inZones("Java", func(z *zones) error {
			const topic = "keys"
			replicas := slices.Repeat(rotations, load.partitions)[:load.partitions]
			if err := z.createTopic(topic, replicas, "bucket.replication.enable=true"); err != nil {
				return err
			}
			for _, settings := range []string{"", largerJavaBatches, largerJavaBatches + " buffer.memory=160000000"} {
				z.usual.settings, z.usual.rate = "keys=true "+settings, load.rate
				m, err := z.produce(topic, 3*b.latencyTime, justWait)
				if err != nil {
					return err
				}
				rows = append(rows, b.zonesRow("%d | %.1f | `%s` | %.2f | %.0f | %.1f", load.partitions, float64(load.rate)*realRecordBytes/1e6,
					z.usual.settings, m.megabytesPerSecond(), m.p50, m.dollarsPerTB()))
			}
			return nil
		}, (*cluster).useProxy)
		if err != nil {
			return err
		}
	}
	b.report.section("29.5 A Java producer with keys", rows...)
	return nil
}
