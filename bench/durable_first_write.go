package main

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// firstWrite measures one request with a record for each partition of a new topic.
func (b *bench) firstWrite() error {
	partitions, pause := 2000, 5*time.Second
	if b.tiny {
		partitions, pause = 20, time.Millisecond
	}
	later := fmt.Sprintf("gregor, %v after the creation", pause)
	b.logf("scenario 41.5: the first write to %d new partitions", partitions)
	var trials []trial
	for _, on := range b.onDisks {
		if err := b.warmUp(on.subject, b.warmup/4, func() error {
			_, err := b.writeFirst(on, partitions/10, 0)
			return err
		}); err != nil {
			return err
		}
		trials = append(trials, trial{on.name, func() (sample, error) { return b.writeFirst(on, partitions, 0) }})
		if on.name == "gregor" {
			trials = append(trials, trial{later, func() (sample, error) { return b.writeFirst(on, partitions, pause) }})
		}
	}
	rows, err := b.takeTurns(trials, 1) // creating and removing the topic takes far longer than the write
	if err != nil {
		return err
	}
	what := fmt.Sprintf("the first write to %d new partitions", partitions)
	b.report.costs("41.5 The time of "+what, "partition", rows, latencyColumns[0])
	b.report.note("One request has a record of %d B for each partition. It is sent when all partitions have leaders and the disk is synced. "+
		"Both brokers sync the ids of new partitions in the background. Kafka does so during the creation, which takes it much longer, and "+
		"gregor afterwards. Kafka's topic has small indexes, as in the grid.", durableRecordBytes)
	b.report.ratioAim("time of "+what+" against Kafka", rows, "gregor", "kafka", (*series).p50, 1)
	b.report.ratioAim(fmt.Sprintf("the same, %v after the creation", pause), rows, later, "kafka", (*series).p50, 1)
	b.report.compareTimes(what, "%.0f ms", rows, (*series).p50)
	return nil
}

func (b *bench) writeFirst(on diskBroker, partitions int, pause time.Duration) (m sample, err error) {
	topic := harness.Topic{Name: b.nextTopic("first"), Partitions: int32(partitions), Replicas: 1}
	if on.name == "kafka" {
		topic.Configs = []string{smallIndexes(durableRecordBytes)}
	}
	l, err := newLoad(topic.Name, shape{records: 1, valueBytes: durableRecordBytes, batches: partitions, partitions: partitions, requests: 1})
	if err != nil {
		return m, err
	}
	if err := on.createLargeTopic(topic); err != nil {
		return m, err
	}
	t := &traffic{s: on.subject}
	defer t.close()
	if err := errors.Join(t.connect(1, route{l, plainly(on.addr)}), on.disk.sync()); err != nil {
		return m, err
	}
	if _, err = on.timed(0, sleeping(pause)); err != nil {
		return m, err
	}
	if m, err = on.timed(int64(partitions), t.streams[0].exchange); err != nil {
		return m, err
	}
	m.setLatency([]time.Duration{m.wall})
	if err := on.deleteTopic(topic.Name); err != nil {
		return m, err
	}
	return m, awaitRemoval(on.broker, topic.Name)
}
