package durability

import (
	"errors"
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/report"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// FirstWrite measures one request with a record for each partition of a new topic.
func FirstWrite(b *suite.Bench) error {
	partitions, pause := 2000, 5*time.Second
	if b.Tiny {
		partitions, pause = 20, time.Millisecond
	}
	later := fmt.Sprintf("gregor, %v after the creation", pause)
	b.Logf("scenario 41.5: the first write to %d new partitions", partitions)
	var trials []suite.Trial
	for _, on := range b.OnDisks {
		if err := b.WarmUp(on.Subject, b.Warmup/4, func() error {
			_, err := writeFirst(b, on, partitions/10, 0)
			return err
		}); err != nil {
			return err
		}
		trials = append(trials, suite.Trial{Line: on.Name, Run: func() (stats.Sample, error) { return writeFirst(b, on, partitions, 0) }})
		if on.Name == "gregor" {
			trials = append(trials, suite.Trial{Line: later, Run: func() (stats.Sample, error) { return writeFirst(b, on, partitions, pause) }})
		}
	}
	rows, err := b.TakeTurns(trials, 1) // creating and removing the topic takes far longer than the write
	if err != nil {
		return err
	}
	what := fmt.Sprintf("the first write to %d new partitions", partitions)
	b.Report.Costs("41.5 The time of "+what, "partition", rows, report.LatencyColumns[0])
	b.Report.Note("One request has a record of %d B for each partition. It is sent when all partitions have leaders and the disk is synced. "+
		"Both brokers sync the ids of new partitions in the background. Kafka does so during the creation, which takes it much longer, and "+
		"gregor afterwards. Kafka's topic has small indexes, as in the grid.", durableRecordBytes)
	b.Report.RatioAim("time of "+what+" against Kafka", rows, "gregor", "kafka", (*stats.Series).P50, 1)
	b.Report.RatioAim(fmt.Sprintf("the same, %v after the creation", pause), rows, later, "kafka", (*stats.Series).P50, 1)
	b.Report.CompareTimes(what, "%.0f ms", rows, (*stats.Series).P50)
	return nil
}

func writeFirst(b *suite.Bench, on suite.DiskBroker, partitions int, pause time.Duration) (m stats.Sample, err error) {
	topic := harness.Topic{Name: b.NextTopic("first"), Partitions: int32(partitions), Replicas: 1}
	if on.Name == "kafka" {
		topic.Configs = []string{brokers.SmallIndexes(durableRecordBytes)}
	}
	l, err := clients.NewLoad(topic.Name, clients.Shape{Records: 1, ValueBytes: durableRecordBytes, Batches: partitions, Partitions: partitions, Requests: 1})
	if err != nil {
		return m, err
	}
	if err := on.CreateLargeTopic(topic); err != nil {
		return m, err
	}
	t := &clients.Traffic{S: on.Subject}
	defer t.Close()
	if err := errors.Join(t.Connect(1, clients.Route{Load: l, Dial: clients.Plainly(on.Addr)}), on.Disk.Sync()); err != nil {
		return m, err
	}
	if _, err = on.Timed(0, machine.Sleeping(pause)); err != nil {
		return m, err
	}
	if m, err = on.Timed(int64(partitions), t.Streams[0].Exchange); err != nil {
		return m, err
	}
	m.SetLatency([]time.Duration{m.Wall})
	if err := on.DeleteTopic(topic.Name); err != nil {
		return m, err
	}
	return m, brokers.AwaitRemoval(on.Broker, topic.Name)
}
