package durability

import (
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/grid"
	"github.com/gregor-broker/gregor/bench/machine"
	"github.com/gregor-broker/gregor/bench/suite"
	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// gridDiskBytes are shared by the modelled disks of a target, and take that much memory. They let a single broker have its largest journal.
const gridDiskBytes = 6 << 30

// gridTarget is a broker or a cluster of the grid, on one kind of disk.
type gridTarget struct {
	*brokers.Subject
	cluster harness.Cluster
	// disk is grid.Modelled or grid.Own, and modelled has a disk for each broker or none.
	disk     string
	modelled []*brokers.Disk
	stop     func()
}

func (t *gridTarget) isKafka() bool { return t.Name == "kafka" }

// startTargets starts what the loads need. It returns the targets that it has started, also after an error.
func (g *gridRun) startTargets(brokers int, groups []grid.Group) (targets []*gridTarget, err error) {
	for _, name := range suite.Names(g.Brokers()) {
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
	const spare = 512 * machine.Megabyte
	size := int64(gridDiskBytes / brokers)
	if g.Tiny {
		size = spare
	}
	for _, group := range groups {
		if slices.Contains(group.Disks, grid.Modelled) {
			size = max(size, g.bytesOf(group.Load, group.Length(g.Grid.Turn))*5/4/machine.Megabyte*machine.Megabyte+spare)
		}
	}
	if need := size * int64(brokers); need > machine.TotalMemory()/2 && !g.Tiny {
		return fmt.Errorf("the modelled disks need %d MiB, which is more than half of the memory: choose shorter turns", need/machine.Megabyte)
	}
	for range brokers {
		d, err := g.NewDisk(size)
		if err != nil {
			return err
		}
		t.modelled = append(t.modelled, d)
		t.first(d.Stop)
	}
	return nil
}

func (g *gridRun) startBrokers(t *gridTarget, name string, nodes int) (err error) {
	if nodes == 1 {
		if t.Subject, err = g.StartOn(g.Tools, name, t.modelled...); err == nil {
			t.cluster = harness.Cluster{Nodes: []*harness.Broker{t.Broker}}
			t.first(t.Subject.Stop)
		}
		return err
	}
	var c *brokers.Cluster
	if t.modelled == nil {
		c, err = g.sharedCluster(name)
	} else if c, err = g.Tools.NewCluster(name, g.Dir, func(c *brokers.Cluster) error {
		return machine.ForEach(0, nodes, 1, func(i int) error { return t.modelled[i].Host(c.Nodes[i]) })
	}); err == nil {
		t.first(c.Stop)
	}
	if err == nil {
		t.Subject, t.cluster = c.Subject(), c.Cluster
	}
	return err
}

// sharedCluster returns one of the SharedClusters, so that the next scenario finds Kafka's JVMs warm.
func (g *gridRun) sharedCluster(name string) (*brokers.Cluster, error) {
	g.Running = suite.SharedClusters
	if err := g.StartClusters(); err != nil {
		return nil, err
	}
	for _, c := range g.Clusters {
		c.Warm = true
	}
	return g.Clusters[slices.IndexFunc(g.Clusters, func(c *brokers.Cluster) bool { return c.Name == name })], nil
}

// createTopicFor creates a topic that can take so many bytes of a load.
func (t *gridTarget) createTopicFor(topic string, l grid.Load, bytes int64) error {
	var configs []string
	if l.SegmentMiB > 0 {
		configs = append(configs, fmt.Sprint("segment.bytes=", l.SegmentMiB*machine.Megabyte))
	}
	if t.isKafka() {
		configs = append(configs, brokers.SmallIndexes(bytes/int64(l.Partitions)))
	}
	wanted := harness.Topic{Name: topic, Partitions: int32(l.Partitions), Replicas: int16(l.Brokers), Configs: configs}
	if l.Brokers == 1 {
		return t.CreateLargeTopic(wanted)
	}
	return t.cluster.CreateTopic(context.Background(), wanted)
}

// diskWrites counts the writes of the disks so far, for each broker. It returns NaN if the machine's own disk does not count them.
func (t *gridTarget) diskWrites() (float64, error) {
	var sum float64
	if t.modelled == nil {
		writes, known := machine.DeviceWrites(t.Broker.DataDir)
		if sum = float64(writes); !known {
			sum = math.NaN()
		}
	}
	for _, d := range t.modelled {
		writes, err := d.Writes()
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
	if err := t.DeleteTopic(topic); err != nil {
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
			if err := brokers.AwaitRemoval(node, topic.name); err != nil {
				return err
			}
		}
	}
	return nil
}
