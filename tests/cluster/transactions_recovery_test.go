package cluster

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
	"github.com/gregor-broker/gregor/tests/kit/transcript"
)

// followerBroker is the third broker of a cutCluster.
const followerBroker int32 = 3

// addFollower gives a topic's first partition a replica on followerBroker.
func (c *cutCluster) addFollower(topic string, leader int32) {
	c.t.Helper()
	c.disks[followerBroker] = vfs.NewMem()
	c.start(followerBroker)
	widen := []metadata.Reassignment{{Topic: topic, Replicas: []int32{leader, followerBroker}}}
	if r, err := c.Node(followerBroker).Controller.Reassign(c.t.Context(), widen, true); err != nil || r[0].Err != nil {
		c.t.Fatal(r, err)
	}
	c.Await("the follower is in sync", func(img *metadata.Image) bool { return len(img.Topic(topic).Partitions[0].ISR) == 2 })
}

func (c *cutCluster) requireTwoInSync(topic string) {
	c.t.Helper()
	if r := c.Node(coordinatorBroker).Controller.AlterConfigs(c.t.Context(), []metadata.ConfigAlteration{{
		Resource: metadata.ConfigResource{Type: metadata.ConfigTopic, Name: topic},
		Ops:      []metadata.ConfigOp{{Key: "min.insync.replicas", Value: new("2")}},
	}}, false); r[0].Err != nil {
		c.t.Fatal(r[0].Err)
	}
}

// recoverWithoutPartitions cuts the coordinator's power while partitionBroker is down, and returns when new producers are served.
func (c *cutCluster) recoverWithoutPartitions() {
	c.t.Helper()
	c.Stop(partitionBroker)
	c.Stop(coordinatorBroker)
	c.disks[coordinatorBroker] = c.saved[coordinatorBroker]
	c.start(coordinatorBroker)
	c.startOtherProducer()
}

func (c *cutCluster) startOtherProducer() {
	c.t.Helper()
	c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Init(5, "other", 600_000, transcript.Nobody) }, "NONE")
}

func (c *cutCluster) commitGets(want string) {
	c.t.Helper()
	c.eventually(coordinatorBroker, func(s *transcript.Client) { s.End(c.version(3, 5), "x", c.producer, true) }, want)
}

// commitAsNewProducer loses its record if its epoch was used before, because the partition takes the batch for a duplicate.
func (c *cutCluster) commitAsNewProducer() {
	c.t.Helper()
	c.startProducer()
	c.write("a:0")
	c.end(true)
}

// bumpWithRetries asks for a new epoch (KIP-360) as a producer does whose first two responses are lost.
func (c *cutCluster) bumpWithRetries() transcript.ProducerID {
	c.t.Helper()
	var got [3]transcript.ProducerID
	for i := range got {
		c.eventually(coordinatorBroker, func(s *transcript.Client) { got[i] = s.Init(5, "x", 600_000, c.producer) }, "NONE")
		if got[i] != got[0] {
			c.t.Fatalf("the responses differ: %v", got)
		}
	}
	return got[0]
}

// fill appends more records of another producer than one read for markers covers.
func (c *cutCluster) fill(tp string, age time.Duration) {
	c.t.Helper()
	p, err := c.Node(partitionBroker).Partitions.Partition("a", transcript.PartitionOf(tp))
	for i := 0; i < 200 && err == nil; i++ {
		batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().Add(-age).UnixMilli()}, []protocol.Record{{Value: make([]byte, 180<<10)}})
		_, err = p.Append(batch, replication.AppendOptions{Acks: 1, Version: 13})
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// purge deletes all records of a partition of topic a.
func (c *cutCluster) purge(tp string) {
	c.t.Helper()
	p, err := c.Node(partitionBroker).Partitions.Partition("a", transcript.PartitionOf(tp))
	if err == nil {
		_, err = p.DeleteRecords(p.Snapshot().LogEnd)
	}
	if err != nil {
		c.t.Fatal(err)
	}
}

// commitInOnePartition leaves a new producer's transaction committed in a:1, open in a:0, and ongoing on the coordinator's disk.
func (c *cutCluster) commitInOnePartition() {
	c.t.Helper()
	c.startProducer()
	c.write("a:0", "a:1")
	c.sync(coordinatorBroker)
	c.markOnly("a:1", true)
}

// markOnly ends the transaction in one partition, without the coordinator.
func (c *cutCluster) markOnly(tp string, commit bool) {
	c.scribe[partitionBroker].Markers(2, c.producer.Plus(c.version(0, 1)), commit, 0, int8(c.version(0, 2)), tp)
}

func TestCoordinatorWithAShortenedLog(t *testing.T) {
	testutil.OnlyInFull(t, "plays a power cut at each step")
	t.Parallel()
	for name, play := range map[string]func(c *cutCluster){
		"is replaced before it can write": func(c *cutCluster) {
			c.addFollower(metadata.TransactionsTopic, coordinatorBroker)
			c.startProducer()
			replaced := c.producer
			c.Stop(followerBroker)
			c.AwaitISR(metadata.TransactionsTopic, 1)
			c.sync(coordinatorBroker)
			c.commitAsNewProducer()
			c.requireTwoInSync(metadata.TransactionsTopic)
			c.cutPower(coordinatorBroker)
			synctest.Wait()
			c.Stop(coordinatorBroker)
			c.start(coordinatorBroker)
			c.start(followerBroker)
			c.AwaitISR(metadata.TransactionsTopic, 2)
			c.producer = replaced
			c.commitGets("PRODUCER_FENCED")
			c.commitAsNewProducer()
			c.holds("a:0", "cc")
		},
		"has lost an epoch without records": func(c *cutCluster) {
			c.startProducer()
			c.sync(coordinatorBroker)
			c.startProducer()
			lost := c.producer
			c.cutPower(coordinatorBroker)
			c.startProducer()
			c.producer = lost
			c.commitGets("PRODUCER_FENCED")
		},
		"loses the first new producer after an earlier recovery": func(c *cutCluster) {
			c.startProducer()
			zombie := c.producer
			c.sync(coordinatorBroker)
			c.cutPower(coordinatorBroker)
			c.sync(coordinatorBroker)
			c.commitAsNewProducer()
			c.cutPower(coordinatorBroker)
			c.producer = zombie
			c.commitGets("PRODUCER_FENCED")
		},
		"skips epochs only once": func(c *cutCluster) {
			c.startProducer()
			old := c.producer
			c.sync(coordinatorBroker)
			c.cutPower(coordinatorBroker)
			c.write("a:0")
			c.compactCoordinator()
			bumped := c.bumpWithRetries()
			c.compactCoordinator()
			if c.startProducer(); bumped.ID != old.ID || bumped.Epoch < old.Epoch+100 || c.producer != bumped.Plus(1) {
				c.t.Errorf("%v became %v, and then %v", old, bumped, c.producer)
			}
		},
		"replaces a producer id while partitions are offline": func(c *cutCluster) {
			c.startProducer()
			c.sync(coordinatorBroker)
			c.recoverWithoutPartitions()
			if bumped := c.bumpWithRetries(); bumped.ID == c.producer.ID {
				c.t.Errorf("%v became %v", c.producer, bumped)
			}
			c.commitGets("PRODUCER_FENCED")
		},
		"confirms a commit only if the epoch proves it": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0")
			committer := c.producer
			c.end(true)
			c.sync(coordinatorBroker)
			c.recoverWithoutPartitions()
			if c.producer = committer; c.bumps {
				c.commitGets("NONE")
			} else {
				c.commitGets("COORDINATOR_LOAD_IN_PROGRESS")
			}
		},
		"has lost a commit that a partition cannot take yet": func(c *cutCluster) {
			c.addFollower("a", partitionBroker)
			c.requireTwoInSync("a")
			c.commitAsNewProducer()
			c.write("a:0", "a:1")
			c.sync(coordinatorBroker)
			c.Stop(followerBroker)
			c.AwaitISR("a", 1)
			c.commitGets("NONE")
			c.holds("a:1", "c")
			c.cutPower(coordinatorBroker)
			c.startOtherProducer()
			c.start(followerBroker)
			c.holds("a:0", "cc")
		},
		"fences a producer whose commit a late partition lacks": func(c *cutCluster) {
			c.addFollower("a", partitionBroker)
			c.requireTwoInSync("a")
			c.commitAsNewProducer()
			c.write("a:0", "a:1")
			c.sync(coordinatorBroker)
			c.Stop(followerBroker)
			c.AwaitISR("a", 1)
			c.commitGets("NONE")
			c.holds("a:1", "c")
			c.scribe[partitionBroker].Markers(2, c.producer.Plus(2), false, 0, 0, "a:1") // the trace of a later epoch
			c.cutPower(coordinatorBroker)
			c.commitGets("PRODUCER_FENCED")
			c.startProducer()
			c.start(followerBroker)
			c.holds("a:0", "cc")
		},
		"finds a marker behind other producers' records": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0")
			c.sync(coordinatorBroker)
			c.end(true)
			c.write("a:0")
			c.fill("a:0", time.Minute)
			c.cutPower(coordinatorBroker)
			c.commitGets("PRODUCER_FENCED")
		},
		"finds a commit in a large partition": func(c *cutCluster) {
			c.fill("a:1", time.Minute)
			c.commitInOnePartition()
			c.cutPower(coordinatorBroker)
			c.holds("a:0", "c")
		},
		"finds a commit in a busy partition": func(c *cutCluster) {
			c.fill("a:1", 0)
			c.commitInOnePartition()
			c.fill("a:1", 0)
			c.cutPower(coordinatorBroker)
			c.holds("a:0", "c")
		},
		"has lost a producer's first commit, which a partition cannot take yet": func(c *cutCluster) {
			c.addFollower("a", partitionBroker)
			c.requireTwoInSync("a")
			c.commitInOnePartition()
			c.Stop(followerBroker)
			c.AwaitISR("a", 1)
			c.cutPower(coordinatorBroker)
			c.startOtherProducer()
			c.start(followerBroker)
			c.holds("a:0", "c")
		},
		"does not take the next transaction's commit for a purged abort": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0", "a:1")
			c.sync(coordinatorBroker)
			c.markOnly("a:1", false)
			c.purge("a:1")
			if !c.bumps { // with version 2, the coordinator would have to know the next epoch
				c.write("a:1")
				c.markOnly("a:1", true)
			}
			c.cutPower(coordinatorBroker)
			c.startProducer()
			c.holds("a:0", "a")
		},
		"misses the partitions twice": func(c *cutCluster) {
			c.startProducer()
			c.sync(coordinatorBroker)
			for range 2 {
				c.recoverWithoutPartitions()
				c.sync(coordinatorBroker)
				c.startProducer()
				c.start(partitionBroker)
				c.write("a:0")
				c.end(true)
			}
			c.holds("a:0", "cc")
		},
		"has lost a partition that is offline": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0")
			c.sync(coordinatorBroker)
			c.write("a:1")
			c.recoverWithoutPartitions()
			c.commitGets("COORDINATOR_LOAD_IN_PROGRESS")
			c.start(partitionBroker)
			c.commitGets("PRODUCER_FENCED")
			c.holds("a:0", "a")
			c.holds("a:1", "a")
		},
		"has lost nothing, and the partitions return late": func(c *cutCluster) {
			c.startProducer()
			c.write("a:0", "a:1")
			c.sync(coordinatorBroker)
			c.recoverWithoutPartitions()
			c.start(partitionBroker)
			c.end(true)
			c.holds("a:1", "c")
		},
		"lets a producer wait only for its transaction timeout": func(c *cutCluster) {
			c.eventually(coordinatorBroker, func(s *transcript.Client) { c.producer = s.Init(5, "x", 20_000, transcript.Nobody) }, "NONE")
			c.sync(coordinatorBroker)
			c.recoverWithoutPartitions()
			c.commitGets("PRODUCER_FENCED")
			c.startProducer()
			c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Add(3, "x", c.producer, "a:0") }, "NONE")
		},
		"does not wait for a partition that takes no marker": func(c *cutCluster) {
			c.addFollower("a", partitionBroker)
			c.requireTwoInSync("a")
			c.startProducer()
			c.sync(coordinatorBroker)
			c.write("a:0")
			c.Stop(followerBroker)
			c.cutPower(coordinatorBroker)
			began := time.Now()
			if c.startOtherProducer(); time.Since(began) > 6*time.Second {
				c.t.Errorf("another producer waited for %v of simulated time", time.Since(began))
			}
			c.start(followerBroker)
			c.holds("a:0", "a")
		},
	} {
		for _, bumps := range testutil.Size([]bool{true}, []bool{false, true}) {
			clustertest.RunCase(t, fmt.Sprintf("%s, version 2: %v", name, bumps), clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) { play(newCutCluster(t, cluster, bumps)) })
		}
	}
}

// Shard 0, which has the id x, cannot take its verdict. Shard 1, which has the id y, shares its surveys.
func TestShardBelowMinISRHoldsUpNoOtherShard(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := newShardedCutCluster(t, cluster, false, 2)
		healthy := c.scribe[coordinatorBroker].Init(5, "y", 600_000, transcript.Nobody)
		c.startProducer()
		c.sync(coordinatorBroker)
		c.write("a:0")
		c.recoverWithoutPartitions()
		c.addFollower(metadata.TransactionsTopic, coordinatorBroker)
		c.requireTwoInSync(metadata.TransactionsTopic)
		c.Stop(followerBroker)
		c.AwaitISR(metadata.TransactionsTopic, 1)
		c.start(partitionBroker)
		c.eventually(coordinatorBroker, func(s *transcript.Client) { s.Add(3, "y", healthy, "a:1") }, "NONE")
	})
}
