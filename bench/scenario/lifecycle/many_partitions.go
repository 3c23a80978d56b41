package lifecycle

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// ManyPartitionsFailover kills one of three brokers that each have a replica of very many partitions.
func ManyPartitionsFailover(b *suite.Bench) error {
	topics := brokers.Numbered("many-", max(b.Partitions/brokers.ManyPerTopic, 1))
	partitions := len(topics) * brokers.ManyPerTopic
	b.Logf("scenario 24: failover with %d partitions", partitions)
	c, err := b.Tools.NewCluster("gregor", b.MemoryDir)
	if err != nil {
		return err
	}
	defer c.Stop()
	began := time.Now()
	if err := c.CreateMany(topics); err != nil {
		return err
	}
	if err := c.Subject().AwaitRest(b.Waits.Calm); err != nil {
		return err
	}
	created := time.Since(began)
	controller, err := c.Controller(context.Background())
	if err != nil {
		return err
	}
	victim, witness := c.Nodes[controller%brokers.ClusterNodes], c.Nodes[(controller+1)%brokers.ClusterNodes]
	resident, _, err := machine.Memory(victim.Pid())
	if err != nil {
		return err
	}
	b.Tools.Profiler.Begin(c.HTTP[controller-1])
	led, shrunk, err := killAndWatch(victim, witness, topics)
	if err != nil {
		return err
	}
	b.Logf("  gregor   created in %.0f s; new leaders after %.2f s, out of all ISRs after %.2f s", created.Seconds(), led.Seconds(), shrunk.Seconds())
	b.Report.Section(fmt.Sprintf("24. Failover with %d partitions, %d brokers, kill -9", partitions, brokers.ClusterNodes),
		[]string{"", "all partitions have a live leader, s", "the broker is out of all ISRs, s", "creating the topics, s", "resident memory of a broker, MB"},
		[]string{"gregor", fmt.Sprintf("%.2f", led.Seconds()), fmt.Sprintf("%.2f", shrunk.Seconds()), fmt.Sprintf("%.0f", created.Seconds()), fmt.Sprint(resident / 1e6)})
	b.Report.Note("One run, with %d topics of %d empty partitions and three replicas. The data is in `%s`. The killed broker is not the "+
		"controller, and the times are those at which the third broker's metadata shows the change. Kafka is not measured, "+
		"to keep the run short.", len(topics), brokers.ManyPerTopic, machine.MemoryFileSystem)
	b.Report.Aim(fmt.Sprintf("new leaders for %d partitions, s", partitions), led.Seconds(), 2.1)
	b.Report.Aim(fmt.Sprintf("out of the ISRs of %d partitions, s", partitions), shrunk.Seconds(), 3.95)
	return nil
}

// killAndWatch returns the times from the kill until the witness knows a live leader of every
// partition, and until it knows no ISR with the victim.
func killAndWatch(victim, witness *harness.Broker, topics []string) (led, shrunk time.Duration, err error) {
	dead := int32(victim.ID)
	var watching sync.WaitGroup
	var ledErr error
	began := time.Now()
	watching.Go(victim.Kill) // the end of a large process takes a while
	watching.Go(func() {
		ledErr = brokers.AwaitTopics(witness.Addr, topics, func(p harness.Partition) bool { return p.Leader > 0 && p.Leader != dead })
		led = time.Since(began)
	})
	err = brokers.AwaitTopics(witness.Addr, topics, func(p harness.Partition) bool { return !slices.Contains(p.ISR, dead) })
	shrunk = time.Since(began)
	watching.Wait()
	return led, shrunk, cmp.Or(err, ledErr)
}
