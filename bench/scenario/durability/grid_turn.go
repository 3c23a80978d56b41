package durability

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/grid"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
)

// lead is the time before a turn in which the producer's queues fill.
func (g *gridRun) lead() time.Duration { return min(g.Grid.Turn/4, time.Second) }

// bytesOf is about what a turn appends to the logs of one broker, with its keys and the headers of small batches.
func (g *gridRun) bytesOf(l grid.Load, length time.Duration) int64 {
	const overhead = 80
	records := float64(l.Records())*(g.lead()+length).Seconds() + float64(l.Partitions)
	return int64(records) * int64(l.RecordBytes+overhead)
}

// takeTurn offers a load to a target, in a new topic. It also returns W, in milliseconds, as it was right before the turn.
func (g *gridRun) takeTurn(t *gridTarget, l grid.Load) (turn grid.Turn, w float64, err error) {
	began, point, length := time.Now(), grid.Point{Load: l, Disk: t.disk}, l.Length(g.Grid.Turn)
	if t.isKafka() {
		length = l.KafkaLength(g.Grid.Turn)
	}
	bytes := g.bytesOf(l, length)
	err = g.withTopic(t, l, bytes, func(topic string, readers *clients.TailGroup) error {
		if err := g.awaitRemovals(); err != nil {
			return err
		}
		for _, node := range t.cluster.Nodes {
			if err := machine.SyncFileSystem(node.DataDir); err != nil {
				return err
			}
		}
		if !t.isKafka() {
			if w, err = machine.DurableWrite(t.Broker.DataDir); err != nil {
				return err
			}
		}
		if err := g.WarmMemory(bytes * int64(l.Brokers)); err != nil {
			return err
		}
		t.Profiler.ExpectFile(strings.NewReplacer("/", "p", ",", "_", "=", "").Replace(point.String()), length)
		defer t.Profiler.Wait()
		turn, err = g.offer(t, l, topic, readers, length)
		return err
	})
	if err != nil {
		return turn, w, fmt.Errorf("%s at %s: %w", t.Name, point, err)
	}
	g.Logf("  %-8s %-52s delivered %.2f, p50 %.1f ms, p99 %.1f ms, CPU %.1f ms/MB, %.0f writes/MB; took %.0f s",
		t.Name, point, turn.Delivered, turn.P50, turn.P99, turn.CPU, turn.Writes, time.Since(began).Seconds())
	return turn, w, nil
}

// withTopic calls f with a new topic, whose partitions have had their first write, and whose consumers wait for more.
func (g *gridRun) withTopic(t *gridTarget, l grid.Load, bytes int64, f func(topic string, readers *clients.TailGroup) error) (err error) {
	topic := g.NextTopic("grid")
	defer func() { err = errors.Join(err, g.delete(t, topic)) }() // a topic whose creation has timed out would burden the next turns
	if err := t.createTopicFor(topic, l, bytes); err != nil {
		return err
	}
	if err := writeToEach(t.Addr, topic, l.Partitions); err != nil {
		return err
	}
	readers, err := clients.NewTailReaders(t.Addr, topic, l.Partitions, gridConsumers)
	if err != nil {
		return err
	}
	defer readers.Close()
	if err := readers.Await(int64(l.Partitions)); err != nil {
		return err
	}
	return f(topic, readers)
}

// offer runs the producer, and measures what happens after its lead.
func (g *gridRun) offer(t *gridTarget, l grid.Load, topic string, readers *clients.TailGroup, length time.Duration) (turn grid.Turn, err error) {
	p, err := g.producer(l.Client)
	if err != nil {
		return turn, err
	}
	var m stats.Sample
	var before, after gridCounters
	// A test must get a record however slow the machine is, so it waits for the producer's backlog.
	run := clients.ProducerRun{Topic: topic, Settings: producerSettings(l), Rate: l.Records(), RecordBytes: l.RecordBytes, Lead: g.lead(), Length: length, Flush: g.Tiny}
	took, err := p.Run(t.Subject, run, func() (err error) {
		end := time.Now().Add(length)
		if before, err = t.count(topic, p, readers); err != nil {
			return err
		}
		if m, err = t.Timed(0, machine.Sleeping(time.Until(end))); err != nil {
			return err
		}
		after, err = t.count(topic, p, readers)
		return err
	})
	if err != nil {
		return turn, err
	}
	m.SetLatency(took)
	delivered, counted := float64(len(took))/length.Seconds(), after.at.Sub(before.at)
	megabytesPerSecond := delivered * float64(l.RecordBytes) / 1e6
	turn = grid.Turn{
		Seconds: length.Seconds(), P50: m.P50, P99: m.P99,
		Delivered:    l.Delivered(len(took), length),
		Consumed:     float64(after.consumed-before.consumed) / counted.Seconds() / float64(l.Records()),
		CPU:          1e3 * m.CPU.Seconds() / m.Wall.Seconds() / megabytesPerSecond,
		Writes:       (after.writes - before.writes) / counted.Seconds() / megabytesPerSecond,
		ProducerBusy: after.producer.busySince(before.producer, counted),
		Released:     journalChanged(before.journals, after.journals),
		Rolled:       after.segments > before.segments,
	}
	if share := m.CompilerShare(); !math.IsNaN(share) && share > brokers.BusyShare {
		turn.Compiling = share
	}
	return turn, nil
}

func producerSettings(l grid.Load) string { return fmt.Sprint("keys=true acks=", l.Acks) }
