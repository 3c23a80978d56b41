package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// stallingCluster has three brokers whose disks can hang, and the topic t.
type stallingCluster struct {
	*clustertest.Cluster
	t *testing.T
	// full is the broker whose volume has no free space, or 0.
	full atomic.Int32
}

// fillable is a file system whose volume the test can declare full.
type fillable struct {
	vfs.FS
	full func() bool
}

func (f fillable) Usage(string) (total, usable int64, err error) {
	if f.full() {
		return 1 << 40, 0, nil
	}
	return 1 << 40, 1 << 40, nil
}

// noTimeouts is for the real clock. On a busy machine, a short stall timeout would hit healthy disks, so each test sets it where it is
// needed. No other timeout may free a writer.
var noTimeouts = []string{"log.dir.stall.timeout.ms=0", "replica.lag.time.max.ms=600000", "failure.detector.timeout.ms=0"}

func startStallingCluster(t *testing.T, cluster *clustertest.Cluster, minISR string, replicas [][]int32, lines ...string) *stallingCluster {
	t.Helper()
	c := &stallingCluster{Cluster: cluster, t: t}
	c.Adjust = func(id int32, o *node.Options) { o.FS = fillable{o.FS, func() bool { return c.full.Load() == id }} }
	c.StartTogether([]int32{1, 2, 3}, lines...)
	c.AwaitBrokers(3)
	c.CreateTopicOn("t", replicas, "min.insync.replicas="+minISR)
	c.AwaitISR("t", 3)
	return c
}

// hang makes all writes of the brokers hang until release is called, or the test ends.
func (c *stallingCluster) hang(ids ...int32) (release func()) {
	until := make(chan struct{})
	for _, id := range ids {
		c.Disk(id).SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind != vfs.OpWrite {
				return nil
			}
			return &vfs.Fault{Until: until}
		})
	}
	release = sync.OnceFunc(func() { close(until) })
	c.t.Cleanup(release)
	return release
}

func (c *stallingCluster) producer(opts ...kgo.Opt) *kgo.Client {
	return c.Client(append([]kgo.Opt{
		kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.MetadataMinAge(10 * time.Millisecond),
		kgo.ProduceRequestTimeout(10 * time.Minute), kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, opts...)...)
}

// write produces a record in the background. The result waits for its acknowledgement.
func (c *stallingCluster) write(cl *kgo.Client, partition int32, value string) (acknowledged func()) {
	done := make(chan error, 1)
	cl.Produce(context.Background(), &kgo.Record{Partition: partition, Value: []byte(value)}, func(_ *kgo.Record, err error) { done <- err })
	return func() {
		c.t.Helper()
		select {
		case err := <-done:
			if err != nil {
				c.t.Fatal(err)
			}
		case <-time.After(time.Minute):
			c.t.Fatalf("%q is not acknowledged: %+v", value, c.Node(2).Image().Topic("t").Partitions[partition])
		}
	}
}

// alter sets a config of a broker, or of all brokers, through broker 3.
func (c *stallingCluster) alter(cl *kgo.Client, broker, key, value string) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.Resources = []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: broker,
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: key, Value: &value}},
	}}
	resp, err := req.RequestWith(c.t.Context(), cl.Broker(3))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Resources[0].ErrorCode)
}

func TestHungDiskFreesWriters(t *testing.T) {
	t.Parallel()
	t.Run("leader", func(t *testing.T) {
		testutil.OnlyInFull(t, "waits for a hung disk on the real clock")
		clustertest.Run(t, clustertest.Options{Voters: 3, RealClock: true, Settings: noTimeouts}, func(t *testing.T, cluster *clustertest.Cluster) {
			c := startStallingCluster(t, cluster, "2", [][]int32{{1, 2, 3}})
			setConfigs(t, c.Cluster, metadata.ConfigResource{Type: metadata.ConfigBroker, Name: "1"}, map[string]string{"log.dir.stall.timeout.ms": "500"})
			c.writeWhileFirstDiskHangs()
		})
	})
	clustertest.RunCase(t, "follower", clustertest.Options{Voters: 3}, func(t *testing.T, cluster *clustertest.Cluster) {
		if took := startStallingCluster(t, cluster, "2", [][]int32{{2, 1, 3}}).writeWhileFirstDiskHangs(); took > 6*time.Second {
			t.Errorf("acknowledged after %v, which the stall timeout of 5 s does not explain", took)
		}
	})
}

// writeWhileFirstDiskHangs returns how long the write took.
func (c *stallingCluster) writeWhileFirstDiskHangs() (took time.Duration) {
	t, cl := c.t, c.producer()
	c.write(cl, 0, "before")()
	release, began := c.hang(1), time.Now()
	c.write(cl, 0, "during")()
	took = time.Since(began)
	c.Node(2).Await("broker 2 leads without broker 1", func(img *metadata.Image) bool {
		p := img.Topic("t").Partitions[0]
		return p.Leader == 2 && !slices.Contains(p.ISR, 1)
	})
	if w := logsWarning(c.Node(1)); !strings.Contains(w, "stalled") {
		t.Errorf("readiness warns of %q", w)
	}
	if counts := c.Node(1).Partitions.DegradedReplicas(); counts[metadata.Stalled] != 1 {
		t.Errorf("degraded replicas: %v", counts)
	}
	release()
	c.write(cl, 0, "after")()
	if lost := clustertest.MissingValues(c.Cluster, "t", []string{"before", "during", "after"}); len(lost) > 0 {
		t.Errorf("lost: %q", lost)
	}
	return took
}

func TestFullDiskStopsNoProducer(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 3}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := startStallingCluster(t, cluster, "2", [][]int32{{1, 2, 3}}, "log.dir.min.free.bytes=1048576")
		cl := c.producer()
		c.write(cl, 0, "before")()
		c.full.Store(1)
		c.Node(2).Await("broker 2 leads", func(img *metadata.Image) bool { return img.Topic("t").Partitions[0].Leader == 2 })
		c.write(cl, 0, "during")()
		c.AwaitISR("t", 2)
		c.full.Store(0)
		c.AwaitISR("t", 3)
		if lost := clustertest.MissingValues(c.Cluster, "t", []string{"before", "during"}); len(lost) > 0 {
			t.Errorf("lost: %q", lost)
		}
	})
}

func TestAllDisksStall(t *testing.T) {
	testutil.OnlyInFull(t, "waits for hung disks on the real clock")
	clustertest.Run(t, clustertest.Options{Voters: 3, RealClock: true, Settings: noTimeouts}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := startStallingCluster(t, cluster, "1", [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}})
		release := c.hang(1, 2, 3)
		var writes []func()
		for n := range int32(3) {
			writes = append(writes, c.write(c.producer(kgo.DisableIdempotentWrite()), n, fmt.Sprint(n)))
		}
		// Not through a client: a broker that finds its disk stalled closes the connections of slow requests, and this may be one.
		setConfigs(t, c.Cluster, metadata.ConfigResource{Type: metadata.ConfigBroker}, map[string]string{"log.dir.stall.timeout.ms": "250"})
		c.Node(2).Await("all brokers are stalled", func(img *metadata.Image) bool {
			for _, p := range img.Topic("t").Partitions {
				if p.Leader == metadata.NoLeader || len(p.ISR) != 3 {
					t.Errorf("%+v", p)
				}
			}
			return !slices.ContainsFunc(img.Brokers(), func(b *metadata.Broker) bool { return b.Degradation() != metadata.Stalled })
		})
		release()
		for _, acknowledged := range writes {
			acknowledged()
		}
		if lost := clustertest.MissingValues(c.Cluster, "t", []string{"0", "1", "2"}); len(lost) > 0 {
			t.Errorf("lost: %q", lost)
		}
	})
}

// The followers' disks hang while the mode changes, so that each handover begins with acknowledged records that only the leader has.
func TestMaintenanceAndResumeLoseNoRecord(t *testing.T) {
	testutil.OnlyInFull(t, "waits for hung disks on the real clock")
	clustertest.Run(t, clustertest.Options{Voters: 3, RealClock: true, Settings: noTimeouts}, func(t *testing.T, cluster *clustertest.Cluster) {
		// With write caching, acks=1 does not wait for the follower, so only the handover protects the records.
		c := startStallingCluster(t, cluster, "2", [][]int32{{1, 2, 3}}, "leader.imbalance.check.interval.seconds=1", "log.write.caching=true")
		cl := c.Client()
		if err := c.alter(cl, "1", "log.retention.ms", "1"); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("another key of another broker: %v", err)
		}
		if err := c.alter(cl, "1", metadata.BrokerModeKey, "asleep"); err == nil {
			t.Error("an unknown mode is accepted")
		}
		var written []string
		for _, step := range []struct {
			mode     metadata.BrokerMode
			from, to int32
		}{{metadata.ModeMaintenance, 1, 2}, {metadata.ModeNormal, 2, 1}} {
			// A producer that knew the former leader would send its records to the broker whose disk hangs.
			producer := c.producer(kgo.DisableIdempotentWrite(), kgo.RequiredAcks(kgo.LeaderAck()))
			release := c.hang(step.to)
			for i := range 10 {
				written = append(written, fmt.Sprint(step.mode, i))
				c.write(producer, 0, written[len(written)-1])()
			}
			if err := c.alter(cl, "1", metadata.BrokerModeKey, string(step.mode)); err != nil {
				t.Fatal(err)
			}
			c.Node(step.from).Await("the leader is to be replaced", func(img *metadata.Image) bool {
				p := img.Topic("t").Partitions[0]
				return img.BrokerMode(1) == step.mode && (step.to == 2 || p.GivingBack || p.Leader != step.from)
			})
			release()
			c.Await("the handover", func(img *metadata.Image) bool {
				p := img.Topic("t").Partitions[0]
				return p.Leader == step.to && len(p.ISR) == 3
			})
		}
		if lost := clustertest.MissingValues(c.Cluster, "t", written); len(lost) > 0 {
			t.Errorf("lost: %q", lost)
		}
	})
}

func TestFollowerOnProbationRejoinsAndTakesOver(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Voters: 3}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := startStallingCluster(t, cluster, "1", [][]int32{{2, 1, 3}})
		c.writeWhileFirstDiskHangs()
		c.AwaitISR("t", 3)
		if got := c.Node(2).Image().Broker(1).Condition(); got != metadata.OnProbation {
			t.Fatalf("broker 1 has rejoined the ISR in the condition %q", got)
		}
		c.Stop(3)
		c.full.Store(2)
		c.Node(1).Await("broker 1 leads while it is on probation", func(img *metadata.Image) bool {
			return img.Topic("t").Partitions[0].Leader == 1 && img.Broker(1).Condition() == metadata.OnProbation
		})
	})
}
