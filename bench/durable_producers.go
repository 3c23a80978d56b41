package main

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// durableRate is the records per second of a default producer.
const durableRate = 20_000

// journalWarmupSteps of 2.5 s fill both files of gregor's journal. They grow only once after a start, which delays 32 syncs by about 5 ms.
const journalWarmupSteps = 4

// pacedProducer is realProducer.run, or the same with franz-go in this process.
type pacedProducer func(s *subject, r producerRun, meanwhile func() error) ([]time.Duration, error)

// measure counts CPU time and records from when the queues are full until the last acknowledgement, so that a backlog counts too.
func (produce pacedProducer) measure(s *subject, r producerRun) (sample, error) {
	var m sample
	var timing sync.WaitGroup
	var timingErr error
	flushed := make(chan struct{})
	took, err := produce(s, r, func() error {
		timing.Go(func() { m, timingErr = s.timed(0, func() error { <-flushed; return nil }) })
		return nil
	})
	close(flushed)
	timing.Wait()
	if err = errors.Join(err, timingErr); err != nil {
		return m, err
	}
	m.amount = int64(len(took))
	m.setLatency(took)
	return m, nil
}

func defaultProducerScenario(number, library string, partitions int32) scenario {
	sc := scenario{number: number, uses: diskBrokers, limit: 3 * time.Minute}
	if library != "franz-go" {
		sc.needs = "the " + library + " producer"
	}
	sc.run = func(b *bench) error {
		if library == "franz-go" {
			return b.defaultProducer(number, library, runFranz, partitions)
		}
		p, err := b.startProducer(library)
		if err != nil {
			return err
		}
		defer p.stop()
		return b.defaultProducer(number, library, p.run, partitions)
	}
	return sc
}

// defaultProducer measures a producer with default settings at a fixed rate. Its records have keys, so all partitions get records all the time.
func (b *bench) defaultProducer(number, library string, produce pacedProducer, partitions int32) error {
	what := fmt.Sprintf("%s, %d partitions", library, partitions)
	b.logf("scenario %s: a default producer, %s", number, what)
	run := producerRun{
		topic: b.nextTopic("paced"), settings: "keys=true", recordBytes: durableRecordBytes, rate: durableRate,
		lead: b.latencyTime / 4, length: b.latencyTime, flush: true,
	}
	var trials []trial
	for _, on := range b.onDisks {
		if err := on.createTopic(run.topic, partitions); err != nil {
			return err
		}
		defer on.deleteTopic(run.topic) //nolint:errcheck // nothing depends on it
		step := func() error {
			_, err := produce(on.subject, run, sleeping(0))
			return err
		}
		// These steps warm the producer up, pay for the first sync of each log, and let the journal reach its size.
		for i := 0; on.name != "kafka" && i < journalWarmupSteps; i++ {
			if err := step(); err != nil {
				return err
			}
		}
		if err := errors.Join(b.warmUp(on.subject, b.durableWarmup(on.subject), step), on.disk.sync()); err != nil {
			return err
		}
		trials = append(trials, trial{on.name, func() (sample, error) { return produce.measure(on.subject, run) }})
	}
	rows, err := b.takeTurns(trials, b.slowReps())
	if err != nil {
		return err
	}
	against := " against Kafka without fsync, " + what
	b.report.ratioAim("p50"+against, rows, "gregor", "kafka", (*series).p50, 1.1)
	b.report.ratioAim("p99"+against, rows, "gregor", "kafka", (*series).p99, 1)
	b.report.ratioAim("CPU time"+against, rows, "gregor", "kafka", (*series).cpuEach, 0.6)
	return b.reportDurable(fmt.Sprintf("%s A default producer with %d keyed records/s of %d B: %s", number, durableRate, durableRecordBytes, what),
		"record", rows, b.onDisks[0].disk)
}

// runFranz is a pacedProducer that always has keys, and always flushes.
func runFranz(s *subject, r producerRun, meanwhile func() error) ([]time.Duration, error) {
	cl, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.DefaultProduceTopic(r.topic))
	if err != nil {
		return nil, err
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(context.Background(), r.lead+r.length+time.Minute)
	defer cancel()
	if err := cl.ProduceSync(ctx, &kgo.Record{}).FirstErr(); err != nil {
		return nil, err
	}
	const distinctValues = 8192 // more than fit into a batch, so that compression gains nothing
	values := make([]byte, distinctValues*r.recordBytes)
	_, _ = rand.Read(values) // never fails

	var took []time.Duration
	var failure error
	start, measured := time.Now(), make(chan error, 1)
	time.AfterFunc(r.lead, func() { measured <- meanwhile() })
	for i := range int((r.lead + r.length).Seconds() * float64(r.rate)) {
		due := start.Add(time.Duration(i) * time.Second / time.Duration(r.rate))
		time.Sleep(time.Until(due)) // records are sent at a fixed rate, however late the responses are
		record := &kgo.Record{Key: strconv.AppendInt(nil, int64(i), 10), Value: values[i%distinctValues*r.recordBytes:][:r.recordBytes]}
		cl.Produce(ctx, record, func(_ *kgo.Record, err error) { // franz-go makes these calls one at a time
			if failure = cmp.Or(failure, err); time.Since(start) >= r.lead {
				took = append(took, time.Since(due))
			}
		})
	}
	if err := errors.Join(cl.Flush(ctx), <-measured); err != nil {
		return nil, err
	}
	return took, failure
}
