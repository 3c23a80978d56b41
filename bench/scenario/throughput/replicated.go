package throughput

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/suite"
)

// ReplicatedProduce measures bulk produce to a leader with two followers: what
// all three brokers spend for each byte that a client wrote.
func ReplicatedProduce(b *suite.Bench) error {
	b.Logf("scenario 16: produce with %d replicas", brokers.ClusterNodes)
	sh := clients.BulkShapes[1].Shape
	var contenders []suite.Contender
	for _, c := range b.Clusters {
		once := func(timed func(int64, func() error) error) error { return replicateOnce(b, c, sh, b.Size/2, timed) }
		contenders = append(contenders, suite.Contender{Line: c.Name, S: c.Subject(), Run: once})
		if err := b.WarmUp(c.Subject(), b.Warmup*3/4, func() error { return once(suite.Untimed) }); err != nil {
			return err
		}
	}
	all, err := b.Interleave(contenders, b.FewReps(), false) // system calls are counted for one process only
	if err != nil {
		return err
	}
	b.Report.Table(fmt.Sprintf("16. Produce with %d replicas, acks=all: %s", brokers.ClusterNodes, clients.BulkShapes[1].Name), "GB (all brokers)", all)
	return nil
}

// replicateOnce is ProduceOnce in a cluster, whose first node leads all.
func replicateOnce(b *suite.Bench, c *brokers.Cluster, sh clients.Shape, size int64, timed func(int64, func() error) error) error {
	b.Topics++
	topic := fmt.Sprintf("replicated-%d", b.Topics)
	l, err := clients.NewLoad(topic, sh)
	if err != nil {
		return err
	}
	if err := c.CreateTopic(topic, slices.Repeat(brokers.Rotations[:1], sh.Partitions)); err != nil {
		return err
	}
	s := c.Subject()
	p, err := clients.NewProducer(s, l)
	if err != nil {
		return err
	}
	defer p.C.Close()
	if err := p.Run(8); err != nil {
		return err
	}
	time.Sleep(b.Waits.Settle)
	n := max(int(size/l.PlainBytes), 1)
	if err := b.WarmMemory(brokers.ClusterNodes * int64(n) * l.WireBytes); err != nil {
		return err
	}
	if err := timed(int64(n)*l.PlainBytes, func() error { return p.Run(n) }); err != nil {
		return err
	}
	if err := c.AwaitISR(context.Background(), topic); err != nil {
		return err
	}
	return s.DeleteTopic(topic)
}
