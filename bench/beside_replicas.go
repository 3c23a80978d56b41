package main

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// backlogShape has enough partitions to fill a follower's fetch response of 10 MiB.
var backlogShape = shape{records: 63, valueBytes: 1024, batches: 12, partitions: 12, requests: 1}

func (b *bench) besideMove() error {
	return b.besideReplication("26.1", "a replica move", false, b.moveOnce)
}

func (b *bench) besideCatchUp() error {
	return b.besideReplication("26.2", "a broker that catches up", true, b.catchUpOnce)
}

// besideHealing measures only gregor, because Kafka does not replace lost replicas.
func (b *bench) besideHealing() error {
	c, err := b.tools.with("balancer.mode=heal", "balancer.heal.after.ms=1000").newCluster("gregor", b.dir)
	if err != nil {
		return err
	}
	defer c.stop()
	if err := c.createTopic("steady", [][]int32{{1, 3}}); err != nil {
		return err
	}
	load := func(measure measureFunc) (float64, error) { return b.healOnce(c, measure) }
	leader := c.subject()
	leader.nodes = nil // broker 2 has no CPU clock while it is down
	if err := b.compareBeside("26.12", "healing", "MB/s", &besideRow{s: leader, load: load, deletes: true}); err != nil {
		return err
	}
	b.report.note("Broker 2 is down, and broker 3 rebuilds its %d MiB from broker 1. No throttle is set, so the rate begins at 40 MiB/s and "+
		"rises. The small writes go to the brokers 1 and 3.", 2*b.size/megabyte)
	return nil
}

func (b *bench) healOnce(c *cluster, measure measureFunc) (float64, error) {
	topic, lost := b.nextTopic("healed"), c.Nodes[1]
	if err := c.createTopic(topic, slices.Repeat([][]int32{{1, 2}}, backlogShape.partitions), "min.insync.replicas=1"); err != nil {
		return 0, err
	}
	measureAndRestart := func(work func() error) (time.Duration, error) {
		took, err := measure(work)
		return took, errors.Join(err, onAnyCPU(lost.Start))
	}
	return b.copyBacklog(c, topic, measureAndRestart, lost.Stop)
}

func (b *bench) besideReplication(number, what string, restarts bool, once func(*cluster, measureFunc) (float64, error)) error {
	var rows []*besideRow
	for _, c := range b.clusters {
		if err := c.createTopic("steady", rotations[:1]); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		load := func(measure measureFunc) (float64, error) { return once(c, measure) }
		rows = append(rows, &besideRow{s: c.subject(), load: load, restarts: restarts, deletes: true})
	}
	if err := b.compareBeside(number, what, "MB/s", rows...); err != nil {
		return err
	}
	b.report.note("Broker 3 copies %d MiB in %d partitions from broker 1, without a throttle. The small writes go to another topic with three "+
		"replicas, which broker 1 leads. They count from the first copied byte until the last.", 2*b.size/megabyte, backlogShape.partitions)
	return nil
}

func (b *bench) moveOnce(c *cluster, measure measureFunc) (float64, error) {
	topic := b.nextTopic("moved")
	if err := c.createTopic(topic, slices.Repeat([][]int32{{1}}, backlogShape.partitions), "min.insync.replicas=1"); err != nil {
		return 0, err
	}
	return b.copyBacklog(c, topic, measure, func() error { return c.reassign(topic, backlogShape.partitions, 1, 3) })
}

func (b *bench) catchUpOnce(c *cluster, measure measureFunc) (float64, error) {
	topic, follower := b.nextTopic("missed"), c.Nodes[2]
	if err := c.createTopic(topic, slices.Repeat([][]int32{{1, 3}}, backlogShape.partitions), "min.insync.replicas=1"); err != nil {
		return 0, err
	}
	if err := follower.Stop(); err != nil {
		return 0, err
	}
	throughput, err := b.copyBacklog(c, topic, measure, func() error { return onAnyCPU(follower.Launch) })
	if err != nil {
		return 0, err
	}
	return throughput, errors.Join(follower.AwaitReady(), c.AwaitISR(context.Background(), "steady"))
}

// copyBacklog fills a topic on broker 1, calls begin, and measures while broker 3 copies the topic. It returns the MB/s.
func (b *bench) copyBacklog(c *cluster, topic string, measure measureFunc, begin func() error) (float64, error) {
	l, err := newLoad(topic, backlogShape)
	if err != nil {
		return 0, err
	}
	p, err := newProducer(c.subject(), l)
	if err != nil {
		return 0, err
	}
	defer p.c.close()
	requests := max(2*b.size/l.wireBytes, 1)
	total, copied := requests*l.wireBytes, int64(0)
	// The files tell when the copy runs. The ISR would tell only its end, and late.
	awaitCopied := func(want int64) error {
		return await("the copy of "+topic, func() (bool, error) {
			files, err := filepath.Glob(filepath.Join(c.Nodes[2].DataDir, topic+"-*", "*.log"))
			copied = 0
			for _, file := range files {
				copied += diskSize(file)
			}
			return copied >= want, err
		})
	}
	if err := errors.Join(p.run(int(requests)), b.warmMemory(total), begin()); err != nil {
		return 0, err
	}
	if err := awaitCopied(1); err != nil {
		return 0, err
	}
	var left int64
	took, err := measure(func() error {
		err := awaitCopied(0)
		left = total - copied
		return errors.Join(err, awaitCopied(total))
	})
	if err != nil {
		return 0, err
	}
	return float64(left) / 1e6 / took.Seconds(), errors.Join(c.AwaitISR(context.Background(), topic), c.subject().deleteTopic(topic))
}

// reassign gives all partitions of a topic the same replicas.
func (c *cluster) reassign(topic string, partitions int, replicas ...int32) error {
	ctx, cancel := withTimeout()
	defer cancel()
	t := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
	for i := range int32(partitions) {
		t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: i, Replicas: replicas})
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.cl)
	if err != nil {
		return err
	}
	err = failed("reassign "+topic, resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(err, failed("reassign "+topic, p.ErrorCode))
		}
	}
	return err
}
