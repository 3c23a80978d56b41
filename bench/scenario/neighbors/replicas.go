package neighbors

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
)

func Move(b *suite.Bench) error {
	return besideReplication(b, "26.1", "a replica move", false, moveOnce)
}

func CatchUp(b *suite.Bench) error {
	return besideReplication(b, "26.2", "a broker that catches up", true, catchUpOnce)
}

// Healing measures only gregor, because Kafka does not replace lost replicas.
func Healing(b *suite.Bench) error {
	c, err := b.Tools.With("balancer.mode=heal", "balancer.heal.after.ms=1000").NewCluster("gregor", b.Dir)
	if err != nil {
		return err
	}
	defer c.Stop()
	if err := c.CreateTopic("steady", [][]int32{{1, 3}}); err != nil {
		return err
	}
	load := func(measure MeasureFunc) (float64, error) { return healOnce(b, c, measure) }
	leader := c.Subject()
	leader.Nodes = nil // broker 2 has no CPU clock while it is down
	if err := compareBeside(b, "26.12", "healing", "MB/s", &BesideRow{S: leader, load: load, deletes: true}); err != nil {
		return err
	}
	b.Report.Note("Broker 2 is down, and broker 3 rebuilds its %d MiB from broker 1. No throttle is set, so the rate begins at 40 MiB/s and "+
		"rises. The small writes go to the brokers 1 and 3.", 2*b.Size/machine.Megabyte)
	return nil
}

func healOnce(b *suite.Bench, c *brokers.Cluster, measure MeasureFunc) (float64, error) {
	topic, lost := b.NextTopic("healed"), c.Nodes[1]
	if err := c.CreateTopic(topic, slices.Repeat([][]int32{{1, 2}}, clients.BacklogShape.Partitions), "min.insync.replicas=1"); err != nil {
		return 0, err
	}
	measureAndRestart := func(work func() error) (time.Duration, error) {
		took, err := measure(work)
		return took, errors.Join(err, machine.OnAnyCPU(lost.Start))
	}
	return copyBacklog(b, c, topic, measureAndRestart, lost.Stop)
}

func besideReplication(b *suite.Bench, number, what string, restarts bool, once func(*suite.Bench, *brokers.Cluster, MeasureFunc) (float64, error)) error {
	var rows []*BesideRow
	for _, c := range b.Clusters {
		if err := c.CreateTopic("steady", brokers.Rotations[:1]); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
		load := func(measure MeasureFunc) (float64, error) { return once(b, c, measure) }
		rows = append(rows, &BesideRow{S: c.Subject(), load: load, restarts: restarts, deletes: true})
	}
	if err := compareBeside(b, number, what, "MB/s", rows...); err != nil {
		return err
	}
	b.Report.Note("Broker 3 copies %d MiB in %d partitions from broker 1, without a throttle. The small writes go to another topic with three "+
		"replicas, which broker 1 leads. They count from the first copied byte until the last.", 2*b.Size/machine.Megabyte, clients.BacklogShape.Partitions)
	return nil
}

func moveOnce(b *suite.Bench, c *brokers.Cluster, measure MeasureFunc) (float64, error) {
	topic := b.NextTopic("moved")
	if err := c.CreateTopic(topic, slices.Repeat([][]int32{{1}}, clients.BacklogShape.Partitions), "min.insync.replicas=1"); err != nil {
		return 0, err
	}
	return copyBacklog(b, c, topic, measure, func() error { return reassign(c, topic, clients.BacklogShape.Partitions, 1, 3) })
}

func catchUpOnce(b *suite.Bench, c *brokers.Cluster, measure MeasureFunc) (float64, error) {
	topic, follower := b.NextTopic("missed"), c.Nodes[2]
	if err := c.CreateTopic(topic, slices.Repeat([][]int32{{1, 3}}, clients.BacklogShape.Partitions), "min.insync.replicas=1"); err != nil {
		return 0, err
	}
	if err := follower.Stop(); err != nil {
		return 0, err
	}
	throughput, err := copyBacklog(b, c, topic, measure, func() error { return machine.OnAnyCPU(follower.Launch) })
	if err != nil {
		return 0, err
	}
	return throughput, errors.Join(follower.AwaitReady(), c.AwaitISR(context.Background(), "steady"))
}

// copyBacklog fills a topic on broker 1, calls begin, and measures while broker 3 copies the topic. It returns the MB/s.
func copyBacklog(b *suite.Bench, c *brokers.Cluster, topic string, measure MeasureFunc, begin func() error) (float64, error) {
	l, err := clients.NewLoad(topic, clients.BacklogShape)
	if err != nil {
		return 0, err
	}
	p, err := clients.NewProducer(c.Subject(), l)
	if err != nil {
		return 0, err
	}
	defer p.C.Close()
	requests := max(2*b.Size/l.WireBytes, 1)
	total, copied := requests*l.WireBytes, int64(0)
	// The files tell when the copy runs. The ISR would tell only its end, and late.
	awaitCopied := func(want int64) error {
		return machine.Await("the copy of "+topic, func() (bool, error) {
			files, err := filepath.Glob(filepath.Join(c.Nodes[2].DataDir, topic+"-*", "*.log"))
			copied = 0
			for _, file := range files {
				copied += brokers.DiskSize(file)
			}
			return copied >= want, err
		})
	}
	if err := errors.Join(p.Run(int(requests)), b.WarmMemory(total), begin()); err != nil {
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
	return float64(left) / 1e6 / took.Seconds(), errors.Join(c.AwaitISR(context.Background(), topic), c.Subject().DeleteTopic(topic))
}

// reassign gives all partitions of a topic the same replicas.
func reassign(c *brokers.Cluster, topic string, partitions int, replicas ...int32) error {
	ctx, cancel := brokers.WithTimeout()
	defer cancel()
	t := kmsg.AlterPartitionAssignmentsRequestTopic{Topic: topic}
	for i := range int32(partitions) {
		t.Partitions = append(t.Partitions, kmsg.AlterPartitionAssignmentsRequestTopicPartition{Partition: i, Replicas: replicas})
	}
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.Cl)
	if err != nil {
		return err
	}
	err = brokers.Failed("reassign "+topic, resp.ErrorCode)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = errors.Join(err, brokers.Failed("reassign "+topic, p.ErrorCode))
		}
	}
	return err
}
