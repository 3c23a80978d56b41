package node

import (
	"net/http"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/internal/testutil"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node/internal/liveness"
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
		if unready, needed := catchingUp(&c.p, 1, c.electing), reliesOn(&c.p, 1); unready != c.unready || needed != c.needed {
			t.Errorf("%s: unready %v, needed %v", name, unready, needed)
		}
	}
}

func TestReadyOnceInSync(t *testing.T) { simulated(t, testReadyOnceInSync) }

func testReadyOnceInSync(t *testing.T) {
	o, dir := Options{Store: memstore.New(), Shared: true}, t.TempDir()
	follower := func(lines ...string) *Node {
		return startNode(t, o, append(lines, "node.id=2", "log.dirs="+dir, "http.address=127.0.0.1:0")...)
	}
	first := startNode(t, o, "log.dirs="+t.TempDir(), "http.address=127.0.0.1:0")
	stopNode(t, follower("create.topics=t:1:2"))

	// The leader has no listener of this name, so the follower cannot copy.
	second := follower("listeners=OTHER://127.0.0.1:0", "listener.security.protocol.map=OTHER:PLAINTEXT", "inter.broker.listener.name=OTHER")
	for _, url := range []string{second.HTTPAddr() + "/readyz", first.HTTPAddr() + "/prestop?wait=0s"} {
		if text := probeUntil(t, url, http.StatusServiceUnavailable); !strings.Contains(text, "not in sync") {
			t.Errorf("%s: %s", url, text)
		}
	}
	probeUntil(t, first.HTTPAddr()+"/readyz", http.StatusOK)
	probeUntil(t, second.HTTPAddr()+"/prestop?wait=0s", http.StatusOK)
	stopNode(t, second)

	second = follower()
	probeUntil(t, second.HTTPAddr()+"/readyz", http.StatusOK)
	if isr := second.controller.Image().Topic("t").Partitions[0].ISR; len(isr) != 2 {
		t.Errorf("ready while %v are in sync", isr)
	}
	probeUntil(t, first.HTTPAddr()+"/prestop", http.StatusOK)

	second.conductChanged(liveness.Conduct{Clients: liveness.CloseAll})
	probeUntil(t, second.HTTPAddr()+"/readyz", http.StatusServiceUnavailable)
	second.conductChanged(liveness.Conduct{})
	probeUntil(t, second.HTTPAddr()+"/readyz", http.StatusOK)

	second.HandOver(t.Context()) // takes it out of the in-sync set
	if _, text := httpGet(t, second, "/readyz?verbose"); !strings.Contains(text, "[+]replicas ok") {
		t.Errorf("the check did not stay true: %s", text)
	}
}

func TestPreStopWaitsForAVoter(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newCluster(t, 3, "http.address=127.0.0.1:0")
	c.start("controller", 1, 2, 3)
	c.stop(3)
	if status, text := httpGet(t, c.nodes[1], "/prestop?wait=0s"); status != http.StatusServiceUnavailable || !strings.Contains(text, "not respond") {
		t.Errorf("%d %s", status, text)
	}
	c.start("controller", 3)
	probeUntil(t, c.nodes[1].HTTPAddr()+"/prestop", http.StatusOK)
}
