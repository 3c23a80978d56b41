package node_test

import (
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestFailover: the process of the leader is killed while clients write with
// acks=all and two replicas required. What was acknowledged is there, and
// writing goes on long before the session of the dead runs out.
func TestFailover(t *testing.T) {
	t.Parallel()
	newEtcdCluster(t, 3, clustertest.SlowDetection...).failOver()
}

// TestFailoverOnExternalEtcd: the same where the metadata is in an etcd of its own.
func TestFailoverOnExternalEtcd(t *testing.T) {
	testutil.OnlyInFull(t, "repeats TestFailover on the real clock")
	t.Parallel()
	newEtcdCluster(t, 3, append([]string{"metadata.etcd.endpoints=" + externalEtcd(t)}, clustertest.SlowDetection...)...).failOver()
}

func (c *etcdCluster) failOver() {
	c.start(bothRoles, 1, 2)
	clustertest.FailOver(c.t, c.Cluster, c.startProcess(3), func() { c.startProcess(3) })
}
