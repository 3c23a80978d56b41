package node_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestDutiesCountReplicas(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("node.id=7", "http.address=127.0.0.1:0", "create.topics=t:3:1")
		probeUntil(t, c, n.HTTPAddr()+"/readyz", http.StatusOK)
		if _, text := n.Do(http.MethodGet, "/duties", ""); text != `{"voters":[7],"replicas":{"7":3}}`+"\n" {
			t.Error(text)
		}
	})
}

func TestDutiesKeepAVoterThatIsDown(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, "http.address=127.0.0.1:0")
	c.start("controller", 1, 2, 3)
	c.Stop(3)
	if text := probeUntil(t, clustertest.OnThisMachine(t), c.Node(1).HTTPAddr()+"/duties", http.StatusOK); !strings.Contains(text, `"voters":[1,2,3]`) {
		t.Error(text)
	}
	c.Stop(2)
	probeUntil(t, clustertest.OnThisMachine(t), c.Node(1).HTTPAddr()+"/duties", http.StatusServiceUnavailable)
}
