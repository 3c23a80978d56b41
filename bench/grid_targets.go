package main

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/gregor-broker/gregor/bench/grid"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// gridDiskBytes are shared by the modelled disks of a target, and take that much memory. They let a single broker have its largest journal.
const gridDiskBytes = 6 << 30

// gridTarget is a broker or a cluster of the grid, on one kind of disk.
type gridTarget struct {
	*subject
	cluster harness.Cluster
	// disk is grid.Modelled or grid.Own, and modelled has a disk for each broker or none.
	disk     string
	modelled []*disk
	stop     func()
}

func (t *gridTarget) isKafka() bool { return t.name == "kafka" }

// startTargets starts what the loads need. It returns the targets that it has started, also after an error.
func (g *gridRun) startTargets(brokers int, groups []grid.Group) (targets []*gridTarget, err error) {
	for _, name := range names(g.brokers()) {
		for _, kind := range []string{grid.Modelled, grid.Own} {
			needed := slices.ContainsFunc(groups, func(group grid.Group) bool { return slices.Contains(group.Disks, kind) })
			if name == "kafka" {
				needed = kind == grid.Own
			}
			if !needed {
				continue
			}
			t := &gridTarget{disk: kind, stop: func() {}}
			targets = append(targets, t)
			if kind == grid.Modelled {
				err = g.addDisks(t, brokers, groups)
			}
			if err == nil {
				err = g.startBrokers(t, name, brokers)
			}
			if err != nil {
				return targets, fmt.Errorf("%s on the %s disk: %w", name, kind, err)
			}
		}
	}
	return targets, nil
}

// first makes f the first step of stop.
func (t *gridTarget) first(f func()) {
	rest := t.stop
	t.stop = func() {
		f()
		rest()
	}
}

// addDisks gives each broker a disk that holds the longest turn.
func (g *gridRun) addDisks(t *gridTarget, brokers int, groups []grid.Group) error {
	const spare = 512 * megabyte
	size := int64(gridDiskBytes / brokers)
	if g.tiny {
		size = spare
	}
	for _, group := range groups {
		if slices.Contains(group.Disks, grid.Modelled) {
			size = max(size, g.bytesOf(group.Load, group.Length(g.grid.turn))*5/4/megabyte*megabyte+spare)
		}
	}
	if need := size * int64(brokers); need > totalMemory()/2 && !g.tiny {
		return fmt.Errorf("the modelled disks need %d MiB, which is more than half of the memory: choose shorter turns", need/megabyte)
	}
	for range brokers {
		d, err := g.newDisk(size)
		if err != nil {
			return err
		}
		t.modelled = append(t.modelled, d)
		t.first(d.stop)
	}
	return nil
}

func (g *gridRun) startBrokers(t *gridTarget, name string, brokers int) (err error) {
	if brokers == 1 {
		if t.subject, err = g.startOn(g.tools, name, t.modelled...); err == nil {
			t.cluster = harness.Cluster{Nodes: []*harness.Broker{t.broker}}
			t.first(t.subject.stop)
		}
		return err
	}
	var c *cluster
	if t.modelled == nil {
		c, err = g.sharedCluster(name)
	} else if c, err = g.tools.newCluster(name, g.dir, func(c *cluster) error {
		return forEach(0, brokers, 1, func(i int) error { return t.modelled[i].host(c.Nodes[i]) })
	}); err == nil {
		t.first(c.stop)
	}
	if err == nil {
		t.subject, t.cluster = c.subject(), c.Cluster
	}
	return err
}

// sharedCluster returns one of the sharedClusters, so that the next scenario finds Kafka's JVMs warm.
func (g *gridRun) sharedCluster(name string) (*cluster, error) {
	g.running = sharedClusters
	if err := g.startClusters(); err != nil {
		return nil, err
	}
	for _, c := range g.clusters {
		c.warm = true
	}
	return g.clusters[slices.IndexFunc(g.clusters, func(c *cluster) bool { return c.name == name })], nil
}

// createTopicFor creates a topic that can take so many bytes of a load.
func (t *gridTarget) createTopicFor(topic string, l grid.Load, bytes int64) error {
	var configs []string
	if l.SegmentMiB > 0 {
		configs = append(configs, fmt.Sprint("segment.bytes=", l.SegmentMiB*megabyte))
	}
	if t.isKafka() {
		configs = append(configs, smallIndexes(bytes/int64(l.Partitions)))
	}
	wanted := harness.Topic{Name: topic, Partitions: int32(l.Partitions), Replicas: int16(l.Brokers), Configs: configs}
	if l.Brokers == 1 {
		return t.createLargeTopic(wanted)
	}
	return t.cluster.CreateTopic(context.Background(), wanted)
}

// diskWrites counts the writes of the disks so far, for each broker. It returns NaN if the machine's own disk does not count them.
func (t *gridTarget) diskWrites() (float64, error) {
	var sum float64
	if t.modelled == nil {
		writes, known := deviceWrites(t.broker.DataDir)
		if sum = float64(writes); !known {
			sum = math.NaN()
		}
	}
	for _, d := range t.modelled {
		writes, err := d.writes()
		if err != nil {
			return 0, err
		}
		sum += float64(writes)
	}
	return sum / float64(len(t.cluster.Nodes)), nil
}

// deletedTopic is a topic, and the log directories that had it.
type deletedTopic struct {
	name string
	from harness.Cluster
}

// delete deletes a topic. The brokers remove its files a second later, while the next topic is created.
func (g *gridRun) delete(t *gridTarget, topic string) error {
	if err := t.deleteTopic(topic); err != nil {
		return err
	}
	g.deleted = append(g.deleted, deletedTopic{topic, t.cluster})
	return nil
}

// awaitRemovals returns when the files of all deleted topics are gone, so that their removal disturbs no turn.
func (g *gridRun) awaitRemovals() error {
	deleted := g.deleted
	g.deleted = nil
	for _, topic := range deleted {
		for _, node := range topic.from.Nodes {
			if err := awaitRemoval(node, topic.name); err != nil {
				return err
			}
		}
	}
	return nil
}
