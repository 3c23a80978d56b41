package throughput

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/stats"
	"github.com/gregor-broker/gregor/bench/suite"
)

// largeHost gives every default that follows the cores its value on a large machine. The brokers still have two CPUs, so the scenarios
// of this file report counts, memory and ratios, and no throughput.
const largeHost = "GOMAXPROCS=64"

func withEnvironment(variables ...string) func(*brokers.Cluster) error {
	return func(c *brokers.Cluster) error {
		for _, node := range c.Nodes {
			node.Env = append(node.Env, variables...)
		}
		return nil
	}
}

// LargeHostSmallBatches compares two clusters with 64 processors each, because Go's scheduler needs more CPU time with more processors
// than CPUs.
func LargeHostSmallBatches(b *suite.Bench) error {
	b.Logf("scenario 35.1: small batches with %s", largeHost)
	defer b.StopClusters()
	for _, setting := range [][]string{nil, {"num.replica.fetchers=1"}} {
		c, err := b.Tools.With(setting...).NewCluster("gregor", b.Dir, withEnvironment(largeHost))
		if err != nil {
			return err
		}
		b.Clusters = append(b.Clusters, c)
	}
	b.Clusters[1].Name = "one fetcher"
	all, end, err := replicatedTraffic(b, "small")
	defer end()
	if err != nil {
		return err
	}
	rows, err := b.MeasureTraffic(all, clients.SmallRate, 0)
	if err != nil {
		return err
	}
	b.Report.Costs("35.1 The load of scenario 17 with "+largeHost+" on two CPUs", "batch", rows)
	b.Report.RatioAim("small batches with the defaults for 64 cores against one fetcher", rows, "gregor", "one fetcher", (*stats.Series).CPUEach, 1.1)
	return nil
}

func LargeHostCatchUp(b *suite.Bench) error {
	// smallContainer is the limit that a broker derives from a container of 256 MiB.
	const topic, ledByEach, smallContainer = "missed", 96, "GOMEMLIMIT=208MiB"
	b.Logf("scenario 35.2: a small follower catches up with %s", largeHost)
	c, err := b.Tools.NewCluster("gregor", b.Dir, withEnvironment(largeHost, smallContainer))
	if err != nil {
		return err
	}
	defer c.Stop()
	follower := c.Nodes[2]
	replicas := slices.Concat(slices.Repeat([][]int32{{1, 3}}, ledByEach), slices.Repeat([][]int32{{2, 3}}, ledByEach))
	if err := errors.Join(c.CreateTopic(topic, replicas, "min.insync.replicas=1"), follower.Stop()); err != nil {
		return err
	}
	for i, leader := range c.Nodes[:2] {
		sh := clients.BacklogShape
		sh.FirstPartition, sh.Partitions, sh.Requests = i*ledByEach, ledByEach, ledByEach/sh.Batches
		l, err := clients.NewLoad(topic, sh)
		if err != nil {
			return err
		}
		if err := clients.Produce((&brokers.Subject{Addr: leader.Addr, Broker: leader}), l, int(2*b.Size/l.WireBytes)); err != nil {
			return err
		}
	}
	if err := errors.Join(machine.OnAnyCPU(follower.Start), c.AwaitISR(context.Background(), topic)); err != nil {
		return err
	}
	peak, err := machine.PeakPrivateMemory(follower.Pid())
	if err != nil {
		return err
	}
	b.Report.Section(fmt.Sprintf("35.2 A follower with %s and %s catches up with %d MiB", smallContainer, largeHost, 4*b.Size/machine.Megabyte),
		[]string{"", "peak private memory, MiB"}, []string{"gregor", fmt.Sprint(peak / machine.Megabyte)})
	b.Report.LimitAim("memory of a small follower that catches up on a large host, MiB", float64(peak/machine.Megabyte), 100)
	return nil
}
