package cluster

import (
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestHealthyClustersHaveNoFindingAndLogNothing(t *testing.T) {
	for _, size := range testutil.Size([]int32{1}, []int32{1, 3}) {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			withDoctor(t, doctorNodes(size, fmt.Sprint("default.replication.factor=", size)), func(t *testing.T, c doctorCluster) {
				// The marker of a transaction leaves the group with a lag of 1.
				producer := c.Client(kgo.TransactionalID("shop"), kgo.AllowAutoTopicCreation())
				c.must(nil, producer.BeginTransaction())
				c.produce(producer, "orders", 3)
				c.must(nil, producer.EndTransaction(t.Context(), kgo.TryCommit))
				c.consume(c.member("reader"), 3)
				pass(5 * time.Second)
				lines, revision := len(c.Logged("")), c.Image().Revision
				for range 6 {
					if got := c.report(); got != "" {
						t.Fatal(got)
					}
					if c.Image().Revision != revision {
						t.Error("the doctor has changed the metadata")
					}
					pass(time.Minute)
					revision = c.Image().Revision
				}
				if more := c.Logged("")[lines:]; len(more) > 0 {
					t.Errorf("an idle cluster logs %q", more)
				}
			})
		})
	}
}

func TestBrokerThatIsDownComesBeforeItsSymptoms(t *testing.T) {
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("single", 3, 1)
		c.CreateTopic("strict", 1, 3, "min.insync.replicas=3")
		c.CreateTopic("safe", 2, 3)
		c.finds(`^warning one-replica: .* 3 partitions.*Topics: single\..*--replicas 3`, "note min-isr: .*strict")
		c.Kill(3)
		c.send("strict", 1)
		c.finds("^error broker-down: Broker 3 is down", "error no-leader: No leader for 1 partition, waiting for broker 3 .*single",
			"error min-isr: .* without broker 3 .*strict", "warning under-replicated: .*broker 3 .*safe", "client-error: .*NOT_ENOUGH_REPLICAS")
		c.Start(3)
		c.finds("^warning one-replica")
	})
}

func TestBrokerThatCatchesUp(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withDoctor(t, doctorNodes(3, "replica.fetch.max.bytes=100000", "replica.fetch.response.max.bytes=100000"), func(t *testing.T, c doctorCluster) {
		c.CreateTopicOn("orders", [][]int32{{1, 2, 3}}, "leader.replication.throttled.replicas=*")
		producer := c.Client(kgo.ProducerBatchCompression(kgo.NoCompression()))
		throttle := []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: new("20000")}}
		c.must(kadm.NewClient(producer).AlterBrokerConfigs(t.Context(), throttle, 1))
		c.Stop(3)
		for range 100 {
			c.must(nil, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: make([]byte, 50_000)}).FirstErr())
		}
		pass(time.Minute) // the throttle forgets what broker 2 has fetched
		c.Start(3)
		pass(70 * time.Second)
		c.finds(`warning under-replicated: .*Broker 3 is catching up: [23]\d% of [45].* MB, about [34] min left`)
		c.AwaitLine(`seconds_left.*a follower is catching up|a follower is catching up.*seconds_left`)
	})
}

func TestNodeThatHangs(t *testing.T) {
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.finds()
		defer c.Unplug(3)()
		c.finds("^error node-unreachable: Node 3 does not respond", "unchecked: Node 3")
		c.finds("^error broker-down: Broker 3")
	})
}

func TestCopiedAdvertisedListeners(t *testing.T) {
	withDoctor(t, doctorNodes(2), func(t *testing.T, c doctorCluster) {
		c.Start(3, "advertised.listeners=PLAINTEXT://"+c.Node(2).Addr(""))
		c.finds("error advertised-address: Brokers 2, 3 advertise the same address")
		c.AwaitLine("two brokers advertise the same address")
	})
}

func TestFullDisk(t *testing.T) {
	withDoctor(t, doctorNodes(0), func(t *testing.T, c doctorCluster) {
		disk := vfs.NewMem()
		disk.SetCapacity(8 << 20)
		c.Adjust = func(_ int32, o *node.Options) { o.FS = disk }
		c.Start(1, "log.dir.min.free.bytes=1048576")
		c.CreateTopic("orders", 1, 1)
		c.finds()
		for range 10 {
			c.send("orders", 900_000)
			pass(time.Second)
		}
		c.finds("^error disk: The disk of node 1 with /logs is full")
	})
}

func TestStalledDisk(t *testing.T) {
	testutil.OnlyInFull(t, "waits for the doctor's findings on three brokers")
	withDoctor(t, doctorNodes(3), func(t *testing.T, c doctorCluster) {
		c.finds()
		responds := make(chan struct{})
		defer close(responds)
		c.Disk(2).SetRule(func(op vfs.Op) *vfs.Fault {
			if strings.Contains(op.Name, "orders") {
				return &vfs.Fault{Until: responds}
			}
			return nil
		})
		go c.admin().CreateTopic(t.Context(), 1, 3, nil, "orders")
		c.finds("^error disk: The disk of node 2 with /logs is stalled")
	})
}

func TestSlowDisk(t *testing.T) {
	testutil.OnlyInFull(t, "waits for seconds on the real clock")
	options := doctorNodes(1)
	options.RealClock = true // a slow write holds its log's mutex
	withDoctor(t, options, func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1)
		c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpWrite || !strings.Contains(op.Name, "orders") {
				return nil
			}
			responds := make(chan struct{})
			time.AfterFunc(2*time.Second, func() { close(responds) })
			return &vfs.Fault{Until: responds}
		})
		defer c.Disk(1).SetRule(nil)
		c.Eventually("a warning about the disk", func() error {
			c.Produce("orders", "a")
			if got := c.report(); !strings.Contains(got, "warning disk: The disk of node 1 with /logs is slow") {
				return errors.New(got)
			}
			return nil
		})
	})
}

func TestDescriptorsRunOut(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1, "segment.bytes=1048576")
		c.Disk(1).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpCreate || op.Kind == vfs.OpOpen {
				return &vfs.Fault{Err: syscall.EMFILE}
			}
			return nil
		})
		c.send("orders", 900_000)
		c.send("orders", 900_000)
		c.finds("^warning descriptors: .*broker 1.*LimitNOFILE")
		c.AwaitLine(`"warn".*run out of file descriptors`)
		c.Disk(1).SetRule(nil)
	})
}

func TestNodesThatDiffer(t *testing.T) {
	withDoctor(t, doctorNodes(2), func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 2, 2)
		c.Adjust = func(_ int32, o *node.Options) {
			o.Version, o.Now = "9.9", func() time.Time { return time.Now().Add(90 * time.Second) }
		}
		c.Start(3, "log.retention.bytes=1000000")
		c.finds("warning clock: The clock of node 3 is 1m30s ahead", "warning settings-differ: .*broker 3.*retention.bytes", "warning upgrade: .*9.9 on node 3")
	})
}

func TestFilesThatDifferInRetention(t *testing.T) {
	withDoctor(t, doctorNodes(2), func(t *testing.T, c doctorCluster) {
		c.Start(3, "log.retention.hours=-1", "log.cleanup.policy=compact,delete")
		const policy = `warning settings-differ: .*log.cleanup.policy, so "delete" applies.*"compact,delete" on broker 3`
		c.finds(policy, "warning settings-differ: .*log.retention.ms, so -1 applies.*-1 on broker 3; 604800000 on broker 1, broker 2")
		lower := []kadm.AlterConfig{{Name: "log.retention.ms", Value: new("86400000")}}
		if _, err := kadm.NewClient(c.Client()).AlterBrokerConfigs(t.Context(), lower); err != nil {
			t.Fatal(err)
		}
		c.finds(policy)
	})
}

func TestLineThatCachesWrites(t *testing.T) {
	const neverFlush = "log.flush.interval.messages=9223372036854775807"
	withDoctor(t, doctorNodes(1, neverFlush), func(_ *testing.T, c doctorCluster) {
		c.finds(`^warning write-caching: Broker 1 .*log.flush.interval.messages has its maximum \(\w+`)
	})
}

func TestWriteCachingOnPurpose(t *testing.T) {
	for _, line := range []string{"testing.enable=true", "log.write.caching=true"} {
		t.Run(line, func(t *testing.T) {
			withDoctor(t, doctorNodes(1, line, "log.flush.interval.messages=9223372036854775807"), func(_ *testing.T, c doctorCluster) { c.finds() })
		})
	}
}

func TestBackupAndTierAreBehind(t *testing.T) {
	testutil.OnlyInFull(t, "simulates 17 minutes")
	bucket := remote.NewFaulty(remote.NewMemory())
	withDoctor(t, clustertest.Options{Nodes: 1, Bucket: bucket, Settings: []string{"remote.backup.enable=true"}}, func(t *testing.T, c doctorCluster) {
		c.CreateTopic("orders", 1, 1, "remote.storage.enable=true", "segment.bytes=1048576")
		pass(time.Minute)
		c.finds()
		bucket.Fail(remote.Unavailable)
		c.send("orders", 900_000)
		c.send("orders", 900_000)
		pass(4 * time.Minute)
		c.finds("^error bucket: Broker 1 cannot read", "warning backup: Restore points fall behind")
		pass(12 * time.Minute)
		c.finds("^error bucket: Broker 1 cannot read", "error backup: No restore point was written", "warning tier: Broker 1 is .* behind")
		bucket.Fail(remote.NoFault)
		c.finds()
	})
}
