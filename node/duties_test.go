package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata/memstore"
)

func TestDutiesCountReplicas(t *testing.T) { simulated(t, testDutiesCountReplicas) }

func testDutiesCountReplicas(t *testing.T) {
	n := startNode(t, Options{Store: memstore.New()}, "node.id=7", "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0", "create.topics=t:3:1")
	probeUntil(t, n.HTTPAddr()+"/readyz", http.StatusOK)
	if _, text := httpGet(t, n, "/duties"); text != `{"voters":[7],"replicas":{"7":3}}`+"\n" {
		t.Error(text)
	}
}

func TestDutiesKeepAVoterThatIsDown(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newCluster(t, 3, "http.address=127.0.0.1:0")
	c.start("controller", 1, 2, 3)
	c.stop(3)
	if text := probeUntil(t, c.nodes[1].HTTPAddr()+"/duties", http.StatusOK); !strings.Contains(text, `"voters":[1,2,3]`) {
		t.Error(text)
	}
	c.stop(2)
	probeUntil(t, c.nodes[1].HTTPAddr()+"/duties", http.StatusServiceUnavailable)
}
