package node_test

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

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
	w := clustertest.StartWriter(t, c)
	w.Await(200)
	kill()
	killed := w.Count()
	w.Await(killed + 500)
	acked, gap := w.Stop()
	t.Logf("%d records acknowledged, the longest gap %v", len(acked), gap)
	if gap > 30*time.Second {
		t.Errorf("no record was acknowledged for %v", gap)
	}
	missing := clustertest.MissingValues(c, "t", acked)
	if len(missing) > 0 {
		t.Errorf("%d of %d acknowledged records are lost, the first of them %q", len(missing), len(acked), missing[0])
	}
	restart()
	c.AwaitISR("t", 3)
}
