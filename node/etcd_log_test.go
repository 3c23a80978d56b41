package node_test

import (
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestOrdinaryDaysLogNoWarningOfEtcd(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	for _, protocol := range []string{"PLAINTEXT", "SSL"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			c := newEtcdCluster(t, 3)
			if protocol == "SSL" {
				c.Settings = clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), protocol)
			}
			c.start(bothRoles, 1, 2)
			kill := c.startProcess(3)
			c.start("broker", 4)
			c.Node(4).Await("the first start", clustertest.Serving(4))
			for _, id := range []int32{1, 2} {
				c.Stop(id)
				c.start(bothRoles, id)
				c.Node(4).Await("a restart", clustertest.Serving(4))
			}
			kill()
			c.Node(4).Await("a failover", func(img *metadata.Image) bool { return clustertest.Serving(3)(img) && img.ControllerID() != 3 })
			c.start(bothRoles, 3)
			c.Node(4).CreateTopicOn("t", [][]int32{{1, 2, 3}})
			for _, line := range c.Logged(`"component":"etcd"|etcd watch`) {
				// An operator can act on a disk that takes more than a second for a sync, as a busy test machine's does.
				if !strings.Contains(line, `"level":"info"`) && !strings.Contains(line, "slow fdatasync") {
					t.Error(line)
				}
			}
		})
	}
}
