package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
)

// largeHost gives every default that follows the cores its value on a large machine. The brokers still have two CPUs, so the scenarios
// of this file report counts, memory and ratios, and no throughput.
const largeHost = "GOMAXPROCS=64"

func withEnvironment(variables ...string) func(*cluster) error {
	return func(c *cluster) error {
		for _, node := range c.Nodes {
			node.Env = append(node.Env, variables...)
		}
		return nil
	}
}

// largeHostSmallBatches compares two clusters with 64 processors each, because Go's scheduler needs more CPU time with more processors
// than CPUs.
func (b *bench) largeHostSmallBatches() error {
	b.logf("scenario 35.1: small batches with %s", largeHost)
	defer b.stopClusters()
	for _, setting := range [][]string{nil, {"num.replica.fetchers=1"}} {
		c, err := b.tools.with(setting...).newCluster("gregor", b.dir, withEnvironment(largeHost))
		if err != nil {
			return err
		}
		b.clusters = append(b.clusters, c)
	}
	b.clusters[1].name = "one fetcher"
	all, end, err := b.replicatedTraffic("small")
	defer end()
	if err != nil {
		return err
	}
	rows, err := b.measureTraffic(all, smallRate, 0)
	if err != nil {
		return err
	}
	b.report.costs("35.1 The load of scenario 17 with "+largeHost+" on two CPUs", "batch", rows)
	b.report.ratioAim("small batches with the defaults for 64 cores against one fetcher", rows, "gregor", "one fetcher", (*series).cpuEach, 1.1)
	return nil
}

func (b *bench) largeHostCatchUp() error {
	// smallContainer is the limit that a broker derives from a container of 256 MiB.
	const topic, ledByEach, smallContainer = "missed", 96, "GOMEMLIMIT=208MiB"
	b.logf("scenario 35.2: a small follower catches up with %s", largeHost)
	c, err := b.tools.newCluster("gregor", b.dir, withEnvironment(largeHost, smallContainer))
	if err != nil {
		return err
	}
	defer c.stop()
	follower := c.Nodes[2]
	replicas := slices.Concat(slices.Repeat([][]int32{{1, 3}}, ledByEach), slices.Repeat([][]int32{{2, 3}}, ledByEach))
	if err := errors.Join(c.createTopic(topic, replicas, "min.insync.replicas=1"), follower.Stop()); err != nil {
		return err
	}
	for i, leader := range c.Nodes[:2] {
		sh := backlogShape
		sh.firstPartition, sh.partitions, sh.requests = i*ledByEach, ledByEach, ledByEach/sh.batches
		l, err := newLoad(topic, sh)
		if err != nil {
			return err
		}
		if err := (&subject{addr: leader.Addr, broker: leader}).produce(l, int(2*b.size/l.wireBytes)); err != nil {
			return err
		}
	}
	if err := errors.Join(onAnyCPU(follower.Start), c.AwaitISR(context.Background(), topic)); err != nil {
		return err
	}
	peak, err := peakPrivateMemory(follower.Pid())
	if err != nil {
		return err
	}
	b.report.section(fmt.Sprintf("35.2 A follower with %s and %s catches up with %d MiB", smallContainer, largeHost, 4*b.size/megabyte),
		[]string{"", "peak private memory, MiB"}, []string{"gregor", fmt.Sprint(peak / megabyte)})
	b.report.limitAim("memory of a small follower that catches up on a large host, MiB", float64(peak/megabyte), 100)
	return nil
}
