package node_test

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// sameLogs fails unless the logs of the partitions are the same on all nodes.
func sameLogs(t *testing.T, c *clustertest.Cluster, topic string, partitions int32) {
	t.Helper()
	for i := range partitions {
		var want []byte
		var first int32
		for id, n := range c.Nodes() {
			p, err := n.Partitions.Partition(topic, i)
			if err != nil {
				t.Fatal(err)
			}
			got, _, err := p.ReadBytes(nil, 0, 100<<20)
			if err != nil {
				t.Fatal(err)
			}
			if want == nil {
				want, first = got, id
			}
			if string(got) != string(want) || len(want) == 0 {
				t.Errorf("%s-%d: %d bytes on node %d, %d on node %d", topic, i, len(got), id, len(want), first)
			}
		}
	}
}

// TestReplication: what is written with acks=all is on three brokers, byte for
// byte.
func TestReplication(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3}, func(t *testing.T, c *clustertest.Cluster) {
		cl := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
		c.CreateTopic("t", 3, 3, "min.insync.replicas=2")
		write := func(n int) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var records []*kgo.Record
			for i := range n {
				records = append(records, &kgo.Record{Topic: "t", Partition: int32(i % 3), Value: fmt.Appendf(nil, "value %d", i)})
			}
			if err := cl.ProduceSync(ctx, records...).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		write(3000)
		c.AwaitISR("t", 3)
		sameLogs(t, c, "t", 3)
		c.Stop(2)
		write(3000)
		c.Start(2)
		c.AwaitISR("t", 3)
		sameLogs(t, c, "t", 3)
	})
}

// TestFailover: the process of the leader is killed while clients write with
// acks=all and two replicas required. What was acknowledged is there, and
// writing goes on long before the session of the dead runs out.
func TestFailover(t *testing.T) {
	t.Parallel()
	newEtcdCluster(t, 3, slowDetection...).failOver()
}

// TestFailoverOnExternalEtcd: the same where the metadata is in an etcd of its own.
func TestFailoverOnExternalEtcd(t *testing.T) {
	testutil.OnlyInFull(t, "repeats TestFailover on the real clock")
	t.Parallel()
	newEtcdCluster(t, 3, append([]string{"metadata.etcd.endpoints=" + externalEtcd(t)}, slowDetection...)...).failOver()
}

// With slowDetection, only the closed connections of a dead process can explain a failover within 30 seconds.
var slowDetection = []string{"broker.session.timeout.ms=60000", "failure.detector.timeout.ms=60000"}

func (c *etcdCluster) failOver() {
	c.start(bothRoles, 1, 2)
	failOver(c.t, c.Cluster, c.startProcess(3), func() { c.startProcess(3) })
}

// failOver kills and restarts node 3, which leads a partition.
func failOver(t *testing.T, c *clustertest.Cluster, kill, restart func()) {
	c.AwaitBrokers(3)
	c.CreateTopicOn("t", [][]int32{{3, 1, 2}}, "min.insync.replicas=2")
	w := startWriter(t, c)
	w.await(200)
	kill()
	killed := w.count()
	w.await(killed + 500)
	acked, gap := w.stop()
	t.Logf("%d records acknowledged, the longest gap %v", len(acked), gap)
	if gap > 30*time.Second {
		t.Errorf("no record was acknowledged for %v", gap)
	}
	missing := missingValues(c, "t", acked)
	if len(missing) > 0 {
		t.Errorf("%d of %d acknowledged records are lost, the first of them %q", len(missing), len(acked), missing[0])
	}
	restart()
	c.AwaitISR("t", 3)
}

// writer writes one record after the other to topic "t" and notes what was
// acknowledged.
type writer struct {
	t     testing.TB
	stopC context.CancelFunc
	done  chan struct{}

	mu    sync.Mutex
	acked []string
	last  time.Time
	gap   time.Duration
	more  chan struct{} // closed and replaced with each
}

func startWriter(t *testing.T, c *clustertest.Cluster) *writer {
	cl := c.Client(kgo.ProducerLinger(0), kgo.RequiredAcks(kgo.AllISRAcks()), kgo.DefaultProduceTopic("t"), kgo.MetadataMinAge(10*time.Millisecond))
	ctx, cancel := context.WithCancel(context.Background())
	w := &writer{t: t, stopC: cancel, done: make(chan struct{}), more: make(chan struct{}), last: time.Now()}
	go func() {
		defer close(w.done)
		for i := 0; ctx.Err() == nil; i++ {
			value := fmt.Sprintf("record %d", i)
			if err := cl.ProduceSync(ctx, &kgo.Record{Value: []byte(value)}).FirstErr(); err != nil {
				if ctx.Err() == nil {
					w.t.Error(err)
				}
				return
			}
			w.note(value)
		}
	}()
	t.Cleanup(func() { cancel(); <-w.done })
	return w
}

func (w *writer) note(value string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := time.Now()
	if len(w.acked) > 0 {
		w.gap = max(w.gap, now.Sub(w.last))
	}
	w.last, w.acked = now, append(w.acked, value)
	close(w.more)
	w.more = make(chan struct{})
}

func (w *writer) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acked)
}

// await waits until n records are acknowledged. It fails if the writer stalls, however slow the writer is otherwise.
func (w *writer) await(n int) {
	w.t.Helper()
	for {
		w.mu.Lock()
		got, more := len(w.acked), w.more
		w.mu.Unlock()
		if got >= n {
			return
		}
		select {
		case <-more:
		case <-w.done:
			w.t.Fatal("the writer stopped")
		case <-time.After(time.Minute):
			w.t.Fatalf("no acknowledgement for a minute after %d of %d records", got, n)
		}
	}
}

// stop ends the writing and returns what was acknowledged, and the longest time
// between two.
func (w *writer) stop() ([]string, time.Duration) {
	w.stopC()
	<-w.done
	return w.acked, w.gap
}

// missingValues returns which of the values cannot be read from a topic.
func missingValues(c *clustertest.Cluster, topic string, values []string) []string {
	left := map[string]bool{}
	for _, v := range values {
		left[v] = true
	}
	cl := c.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for len(left) > 0 && ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(func(r *kgo.Record) { delete(left, string(r.Value)) })
	}
	return slices.Sorted(maps.Keys(left))
}
