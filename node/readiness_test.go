package node_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/node/internal/liveness"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestWhichReplicasHoldARoll(t *testing.T) {
	type ids = []int32
	for name, c := range map[string]struct {
		p                         metadata.Partition
		electing, unready, needed bool
	}{
		"all in sync":            {p: metadata.Partition{Leader: 2, Replicas: ids{1, 2}, ISR: ids{1, 2}}},
		"behind":                 {p: metadata.Partition{Leader: 2, Replicas: ids{1, 2, 3}, ISR: ids{2}}, unready: true},
		"being added":            {p: metadata.Partition{Leader: 2, Replicas: ids{1, 2}, ISR: ids{2}, Adding: ids{1}}},
		"on a failed disk":       {p: metadata.Partition{Leader: 2, Replicas: ids{1, 2}, ISR: ids{2}, OfflineReplicas: ids{1}}},
		"of other brokers":       {p: metadata.Partition{Leader: 2, Replicas: ids{2, 3}, ISR: ids{2}}},
		"no leader at the start": {p: metadata.Partition{Leader: -1, Replicas: ids{1, 2}}, electing: true, unready: true},
		"not restored":           {p: metadata.Partition{Leader: -1, Replicas: ids{1, 2}, LogsLost: true}, electing: true},
		"no leader for long":     {p: metadata.Partition{Leader: -1, Replicas: ids{1, 2}}},
		"another is behind":      {p: metadata.Partition{Leader: 2, Replicas: ids{1, 2, 3}, ISR: ids{1, 2}}, needed: true},
		"another is being added": {p: metadata.Partition{Leader: 1, Replicas: ids{1, 2}, ISR: ids{1}, Adding: ids{2}}},
	} {
		if unready, needed := node.CatchingUp(&c.p, 1, c.electing), node.ReliesOn(&c.p, 1); unready != c.unready || needed != c.needed {
			t.Errorf("%s: unready %v, needed %v", name, unready, needed)
		}
	}
}

func TestReadyOnceInSync(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		o, dir := node.Options{Store: memstore.New(), Shared: true}, t.TempDir()
		follower := func(lines ...string) *clustertest.Node {
			return c.StandaloneWith(o, append(lines, "node.id=2", "log.dirs="+dir, "http.address=127.0.0.1:0")...)
		}
		first := c.StandaloneWith(o, "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0")
		follower("create.topics=t:1:2").Stop()

		// The leader has no listener of this name, so the follower cannot copy.
		second := follower("listeners=OTHER://127.0.0.1:0", "listener.security.protocol.map=OTHER:PLAINTEXT", "inter.broker.listener.name=OTHER")
		for _, url := range []string{second.HTTPAddr() + "/readyz", first.HTTPAddr() + "/prestop?wait=0s"} {
			if text := probeUntil(t, c, url, http.StatusServiceUnavailable); !strings.Contains(text, "not in sync") {
				t.Errorf("%s: %s", url, text)
			}
		}
		probeUntil(t, c, first.HTTPAddr()+"/readyz", http.StatusOK)
		probeUntil(t, c, second.HTTPAddr()+"/prestop?wait=0s", http.StatusOK)
		second.Stop()

		second = follower()
		probeUntil(t, c, second.HTTPAddr()+"/readyz", http.StatusOK)
		if isr := second.Image().Topic("t").Partitions[0].ISR; len(isr) != 2 {
			t.Errorf("ready while %v are in sync", isr)
		}
		probeUntil(t, c, first.HTTPAddr()+"/prestop", http.StatusOK)

		second.ConductChanged(liveness.Conduct{Clients: liveness.CloseAll})
		probeUntil(t, c, second.HTTPAddr()+"/readyz", http.StatusServiceUnavailable)
		second.ConductChanged(liveness.Conduct{})
		probeUntil(t, c, second.HTTPAddr()+"/readyz", http.StatusOK)

		second.HandOver(t.Context()) // takes it out of the in-sync set
		if _, text := second.Do(http.MethodGet, "/readyz?verbose", ""); !strings.Contains(text, "[+]replicas ok") {
			t.Errorf("the check did not stay true: %s", text)
		}
	})
}

func TestPreStopWaitsForAVoter(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, "http.address=127.0.0.1:0")
	c.start("controller", 1, 2, 3)
	c.Stop(3)
	if status, text := c.Node(1).Do(http.MethodGet, "/prestop?wait=0s", ""); status != http.StatusServiceUnavailable || !strings.Contains(text, "not respond") {
		t.Errorf("%d %s", status, text)
	}
	c.start("controller", 3)
	probeUntil(t, clustertest.OnThisMachine(t), c.Node(1).HTTPAddr()+"/prestop", http.StatusOK)
}
