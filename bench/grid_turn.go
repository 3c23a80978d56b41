package main

import (
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/gregor-broker/gregor/bench/grid"
)

// lead is the time before a turn in which the producer's queues fill.
func (g *gridRun) lead() time.Duration { return min(g.grid.turn/4, time.Second) }

// bytesOf is about what a turn appends to the logs of one broker, with its keys and the headers of small batches.
func (g *gridRun) bytesOf(l grid.Load, length time.Duration) int64 {
	const overhead = 80
	records := float64(l.Records())*(g.lead()+length).Seconds() + float64(l.Partitions)
	return int64(records) * int64(l.RecordBytes+overhead)
}

// takeTurn offers a load to a target, in a new topic. It also returns W, in milliseconds, as it was right before the turn.
func (g *gridRun) takeTurn(t *gridTarget, l grid.Load) (turn grid.Turn, w float64, err error) {
	began, point, length := time.Now(), grid.Point{Load: l, Disk: t.disk}, l.Length(g.grid.turn)
	if t.isKafka() {
		length = l.KafkaLength(g.grid.turn)
	}
	bytes := g.bytesOf(l, length)
	err = g.withTopic(t, l, bytes, func(topic string, readers *tailGroup) error {
		if err := g.awaitRemovals(); err != nil {
			return err
		}
		for _, node := range t.cluster.Nodes {
			if err := syncFileSystem(node.DataDir); err != nil {
				return err
			}
		}
		if !t.isKafka() {
			if w, err = durableWrite(t.broker.DataDir); err != nil {
				return err
			}
		}
		if err := g.warmMemory(bytes * int64(l.Brokers)); err != nil {
			return err
		}
		t.profiler.expectFile(strings.NewReplacer("/", "p", ",", "_", "=", "").Replace(point.String()), length)
		defer t.profiler.wait()
		turn, err = g.offer(t, l, topic, readers, length)
		return err
	})
	if err != nil {
		return turn, w, fmt.Errorf("%s at %s: %w", t.name, point, err)
	}
	g.logf("  %-8s %-52s delivered %.2f, p50 %.1f ms, p99 %.1f ms, CPU %.1f ms/MB, %.0f writes/MB; took %.0f s",
		t.name, point, turn.Delivered, turn.P50, turn.P99, turn.CPU, turn.Writes, time.Since(began).Seconds())
	return turn, w, nil
}

// withTopic calls f with a new topic, whose partitions have had their first write, and whose consumers wait for more.
func (g *gridRun) withTopic(t *gridTarget, l grid.Load, bytes int64, f func(topic string, readers *tailGroup) error) (err error) {
	topic := g.nextTopic("grid")
	defer func() { err = errors.Join(err, g.delete(t, topic)) }() // a topic whose creation has timed out would burden the next turns
	if err := t.createTopicFor(topic, l, bytes); err != nil {
		return err
	}
	if err := writeToEach(t.addr, topic, l.Partitions); err != nil {
		return err
	}
	readers, err := newTailReaders(t.addr, topic, l.Partitions, gridConsumers)
	if err != nil {
		return err
	}
	defer readers.close()
	if err := readers.await(int64(l.Partitions)); err != nil {
		return err
	}
	return f(topic, readers)
}

// offer runs the producer, and measures what happens after its lead.
func (g *gridRun) offer(t *gridTarget, l grid.Load, topic string, readers *tailGroup, length time.Duration) (turn grid.Turn, err error) {
	p, err := g.producer(l.Client)
	if err != nil {
		return turn, err
	}
	var m sample
	var before, after gridCounters
	// A test must get a record however slow the machine is, so it waits for the producer's backlog.
	run := producerRun{topic: topic, settings: producerSettings(l), rate: l.Records(), recordBytes: l.RecordBytes, lead: g.lead(), length: length, flush: g.tiny}
	took, err := p.run(t.subject, run, func() (err error) {
		end := time.Now().Add(length)
		if before, err = t.count(topic, p, readers); err != nil {
			return err
		}
		if m, err = t.timed(0, sleeping(time.Until(end))); err != nil {
			return err
		}
		after, err = t.count(topic, p, readers)
		return err
	})
	if err != nil {
		return turn, err
	}
	m.setLatency(took)
	delivered, counted := float64(len(took))/length.Seconds(), after.at.Sub(before.at)
	megabytesPerSecond := delivered * float64(l.RecordBytes) / 1e6
	turn = grid.Turn{
		Seconds: length.Seconds(), P50: m.p50, P99: m.p99,
		Delivered:    l.Delivered(len(took), length),
		Consumed:     float64(after.consumed-before.consumed) / counted.Seconds() / float64(l.Records()),
		CPU:          1e3 * m.cpu.Seconds() / m.wall.Seconds() / megabytesPerSecond,
		Writes:       (after.writes - before.writes) / counted.Seconds() / megabytesPerSecond,
		ProducerBusy: after.producer.busySince(before.producer, counted),
		Released:     journalChanged(before.journals, after.journals),
		Rolled:       after.segments > before.segments,
	}
	if share := m.compilerShare(); !math.IsNaN(share) && share > busyShare {
		turn.Compiling = share
	}
	return turn, nil
}

func producerSettings(l grid.Load) string { return fmt.Sprint("keys=true acks=", l.Acks) }
