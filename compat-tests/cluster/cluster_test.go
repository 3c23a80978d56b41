package cluster

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/compat-tests/harness"
)

// patience is how long anything may take at most, on a machine that has far more
// to do than it can. What is not there by then never comes.
const patience = 3 * time.Minute

var poll = harness.Poll{Limit: patience, Gap: 20 * time.Millisecond}

// soon are settings with which a cluster notices and mends within seconds what
// by default takes it minutes.
var soon = []string{
	"leader.imbalance.check.interval.seconds=1",
	"broker.session.timeout.ms=3000",
	"broker.heartbeat.interval.ms=500",
	"failure.detector.timeout.ms=1000", // Apache Kafka ignores it
	"replica.lag.time.max.ms=5000",
	"offsets.topic.num.partitions=3",
	"group.initial.rebalance.delay.ms=0",
}

// cluster is a set of processes that one test drives.
type cluster struct {
	harness.Cluster
	t    *testing.T
	name string      // gregor or kafka
	ids  []int32     // of those that are brokers
	cl   *kgo.Client // asks; writers and readers have clients of their own
	adm  *kadm.Client

	hasKilled *atomic.Bool
	tools     *harness.Tools
}

// start starts a cluster that ends with the test.
func start(t *testing.T, name string, layout harness.Layout, more ...string) *cluster {
	t.Helper()
	settings := slices.Concat(soon, more)
	if name == "kafka" {
		// The JVMs start one after the other. By default, the first broker exits if the quorum takes more than a minute.
		settings = append(settings, "initial.broker.registration.timeout.ms=600000")
	}
	prepared, err := harness.NewClusterOf(world.Binary(t, name), harness.SmallJVM, home(t), layout, settings...)
	harness.Must(t, err)
	c := &cluster{hasKilled: new(atomic.Bool), t: t, name: name, Cluster: prepared.With(clientOptions...)}
	for i := range layout.Brokers {
		c.ids = append(c.ids, int32(i+1))
	}
	t.Cleanup(func() {
		if t.Failed() {
			for i, n := range c.Nodes {
				t.Logf("the end of the log of %d:\n%s", i+1, n.Log())
			}
		}
	})
	c.StartFor(t)
	c.cl = c.Client(c.t)
	c.adm = kadm.NewClient(c.cl)
	harness.Must(t, c.AwaitBrokers(poll.Context(t)))
	return c
}

var clientOptions = []kgo.Opt{
	kgo.MetadataMinAge(50 * time.Millisecond), kgo.UnknownTopicRetries(-1),
	// A broker that stops may close a connection before its first request; by
	// itself franz-go takes that for a lack of SASL and gives up.
	kgo.AlwaysRetryEOF(),
	// A paused broker answers nothing; nobody waits half a minute for it.
	kgo.DialTimeout(2 * time.Second), kgo.RequestTimeoutOverhead(3 * time.Second), kgo.ProduceRequestTimeout(3 * time.Second),
}

func (c *cluster) bootstrap() string { return strings.Join(c.Addrs(), ",") }

func (c *cluster) node(id int32) *harness.Broker {
	return c.Nodes[slices.IndexFunc(c.Nodes, func(b *harness.Broker) bool { return b.ID == int(id) })]
}

// await asks again and again until the answer is yes. An error is asked again
// too: nodes are down, leaders unknown.
func (c *cluster) await(what string, ask func(context.Context) (bool, error)) {
	c.t.Helper()
	poll.Await(c.t, what, func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // a paused broker never responds
		defer cancel()
		yes, err := ask(ctx)
		return cmp.Or(err, harness.Unless(yes, "the condition is false"))
	})
}

type partition = harness.Partition

// awaitTopic returns a topic once any broker says that each partition is as wanted. Other brokers may be down.
func (c *cluster) awaitTopic(topic, what string, is func(partition) bool) (partitions []partition) {
	c.t.Helper()
	c.await(topic+": "+what, func(ctx context.Context) (_ bool, err error) {
		partitions, err = harness.CheckPartitions(ctx, c.cl, is, topic)
		return true, err
	})
	return partitions
}

// awaitWhole returns once all replicas of a topic are in sync and its preferred
// leaders lead, and every broker knows it: one that was cut off takes things for
// what they were until it hears of the others again.
func (c *cluster) awaitWhole(topic string) {
	c.t.Helper()
	c.await(topic+": all in sync, preferred leaders lead", func(ctx context.Context) (bool, error) {
		m, err := harness.Metadata(ctx, c.cl, []string{})
		if err != nil {
			return false, err
		}
		epochs := map[int32]int32{}
		for _, b := range m.Brokers {
			ps, err := harness.CheckPartitions(ctx, c.cl.Broker(int(b.NodeID)), harness.Preferred, topic)
			if err != nil {
				return false, err
			}
			for _, p := range ps {
				if e, ok := epochs[p.Partition]; ok && e != p.LeaderEpoch {
					return false, nil
				}
				epochs[p.Partition] = p.LeaderEpoch
			}
		}
		return len(epochs) > 0, nil
	})
}

// create creates a topic under a name of its own, a partition for each list of
// brokers, and returns once every partition is whole.
func (c *cluster) create(replicas [][]int32, conf ...string) string {
	c.t.Helper()
	topic := fmt.Sprintf("t-%08x", rand.Uint32())
	harness.Must(c.t, c.CreateTopic(poll.Context(c.t), harness.Topic{Name: topic, Assignment: replicas, Configs: conf}))
	c.awaitWhole(topic)
	return topic
}

// readAll repeats a read that fails, because leaders may still move.
func (c *cluster) readAll(topics ...string) (records []*kgo.Record) {
	c.t.Helper()
	poll.Await(c.t, "all records", func(ctx context.Context) (err error) {
		records, err = c.Read(ctx, harness.ReadOptions{}, topics...)
		return err
	})
	return records
}

// spread gives n partitions three of the cluster's brokers each, in turn.
func (c *cluster) spread(n int) [][]int32 {
	var out [][]int32
	for i := range n {
		var r []int32
		for j := range 3 {
			r = append(r, c.ids[(i+j)%len(c.ids)])
		}
		out = append(out, r)
	}
	return out
}

// leader is who leads a partition.
func (c *cluster) leader(topic string, index int32) int32 {
	c.t.Helper()
	return c.awaitTopic(topic, "a leader", func(p partition) bool { return p.Partition != index || p.Leader > 0 })[index].Leader
}

// controller is the node that is the controller now.
func (c *cluster) controller() (id int32) {
	c.t.Helper()
	c.await("a controller", func(ctx context.Context) (_ bool, err error) {
		id, err = c.Controller(ctx)
		return true, err
	})
	return id
}

func (c *cluster) stop(id int32) {
	c.t.Helper()
	if err := c.node(id).Stop(); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) kill(id int32) {
	c.hasKilled.Store(true)
	c.node(id).Kill()
}

func (c *cluster) restart(id int32) {
	c.t.Helper()
	if err := c.node(id).Start(); err != nil {
		c.t.Fatal(err)
	}
}

// pause stops a node's process where it is; resume lets it go on.
func (c *cluster) pause(id int32)  { c.signal(id, syscall.SIGSTOP) }
func (c *cluster) resume(id int32) { c.signal(id, syscall.SIGCONT) }

func (c *cluster) signal(id int32, s syscall.Signal) {
	c.t.Helper()
	if err := syscall.Kill(c.node(id).Pid(), s); err != nil {
		c.t.Fatal(err)
	}
}

// dirs are the log directories of a broker.
func (c *cluster) dirs(ctx context.Context, id int32) (kadm.DescribedLogDirs, error) {
	return c.adm.DescribeBrokerLogDirs(ctx, id, nil)
}

// properties writes a properties file for a client's program.
func properties(t *testing.T, lines ...string) string {
	t.Helper()
	name := filepath.Join(t.TempDir(), "client.properties")
	if err := os.WriteFile(name, []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return name
}
