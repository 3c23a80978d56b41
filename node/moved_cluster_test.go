package node_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// bootstrapFrom replaces controller.quorum.voters with a bootstrap list of some controllers.
func (c *etcdCluster) bootstrapFrom(ids ...int32) {
	var addresses []string
	for _, id := range ids {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", c.ports[id]))
	}
	c.Settings = append(slices.Clone(c.Settings), "controller.quorum.voters=", "controller.quorum.bootstrap.servers="+strings.Join(addresses, ","))
}

// changePort gives a controller another port, in the files of the nodes that start from now on.
func (c *etcdCluster) changePort(id int32) {
	old := fmt.Sprintf("%d@127.0.0.1:%d", id, c.ports[id])
	c.ports[id] = freePort(c.t)
	c.voters = strings.Replace(c.voters, old, fmt.Sprintf("%d@127.0.0.1:%d", id, c.ports[id]), 1)
}

// copied plans a cluster at other addresses, on copies of the directories of a stopped cluster.
func (c *etcdCluster) copied() *etcdCluster {
	c.t.Helper()
	other := newEtcdCluster(c.t, len(c.ports), slices.Clone(c.Settings)...)
	if err := os.CopyFS(other.dir, os.DirFS(c.dir)); err != nil {
		c.t.Fatal(err)
	}
	return other
}

// waitsWith starts a node that must not become ready, and ends the start when the node has logged a text.
func (c *etcdCluster) waitsWith(t *testing.T, id int32, text string) {
	t.Helper()
	o, before := c.options(id, bothRoles), len(c.Logged(text))
	ctx, cancel := context.WithCancel(t.Context())
	var starting sync.WaitGroup
	defer starting.Wait()
	defer cancel()
	starting.Go(func() {
		if n, err := node.Start(ctx, o); err == nil {
			t.Errorf("node %d became ready; closing it: %v", id, n.Close(t.Context()))
		}
	})
	clustertest.Soon(t, text, func() bool { return len(c.Logged(text)) > before })
}

// failsWith starts a node that must fail with a text.
func (c *etcdCluster) failsWith(id int32, text string) {
	c.t.Helper()
	if err := c.tryStart(bothRoles, id); err == nil || !strings.Contains(err.Error(), text) {
		c.t.Fatalf("got %v, want an error with %q", err, text)
	}
}

// forbidConnections takes the place of a node that nobody may dial.
func forbidConnections(t *testing.T, port int) {
	t.Helper()
	l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", port))
	if err != nil {
		t.Fatal(err)
	}
	var accepting sync.WaitGroup
	accepting.Go(func() {
		if conn, err := l.Accept(); err == nil {
			t.Errorf("the copy has dialed the original at %s", conn.LocalAddr())
			conn.Close()
		}
	})
	t.Cleanup(func() {
		l.Close()
		accepting.Wait()
	})
}

// The copy has the registrations and sessions of running nodes, as a snapshot of disks has. Node 3 is missing at first, so its
// original addresses are still stored when the others restart.
func TestCopyOfAClusterStaysApart(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	for name, tc := range map[string]struct {
		secured   bool
		bootstrap []int32
	}{
		"voters":                    {},
		"secured bootstrap servers": {true, []int32{1, 2, 3}},
		"one bootstrap server":      {false, []int32{1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			original := newEtcdCluster(t, 3, "controlled.shutdown.enable=false", "broker.session.timeout.ms=4000")
			if tc.secured {
				original.Settings = append(original.Settings, clustertest.SecureBetweenNodes(t, testutil.NewAuthority(t), "SASL_SSL")...)
			}
			var ports []int
			for id, controller := range original.ports {
				broker := freePort(t)
				original.NodeSettings[id] = []string{fmt.Sprintf("listeners=PLAINTEXT://127.0.0.1:%d,CONTROLLER://127.0.0.1:%d", broker, controller)}
				ports = append(ports, broker, controller)
			}
			original.start(bothRoles, 1, 2, 3)
			original.Node(1).Await("three brokers", clustertest.Serving(3))
			original.Node(1).CreateTopicOn("t", [][]int32{{3, 2, 1}})
			for _, n := range original.Nodes() {
				if err := n.Store.Close(); err != nil {
					t.Fatal(err)
				}
			}
			for id, n := range original.Nodes() {
				_ = n.Close(t.Context()) // it cannot end its session
				original.Remove(id)
			}
			for _, port := range ports {
				forbidConnections(t, port)
			}

			c := original.copied()
			if tc.bootstrap != nil {
				c.bootstrapFrom(tc.bootstrap...)
			}
			c.waitsWith(t, 1, "gregor metadata start-over")
			c.start(bothRoles, 1, 2)
			c.start("broker", 4)
			c.Stop(2)
			c.start(bothRoles, 2)
			if _, err := c.Node(4).Store.(node.MemberStore).Members(t.Context()); err != nil {
				t.Log(err) // the members may be electing a leader; what counts is whom the request dials
			}
			c.start(bothRoles, 3)
			c.Node(3).Await("a full ISR", func(img *metadata.Image) bool {
				return clustertest.Serving(4)(img) && len(img.Topic("t").Partitions[0].ISR) == 3
			})
			c.Stop(4)
		})
	}
}

func TestCopyOfOneNodeIsRejected(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3)
	c.start(bothRoles, 1, 2, 3)
	c.Stop(1)
	other := newEtcdCluster(t, 1)
	if err := os.CopyFS(filepath.Join(other.dir, "1"), os.DirFS(filepath.Join(c.dir, "1"))); err != nil {
		t.Fatal(err)
	}
	c.start(bothRoles, 1)

	other.Settings = withoutControllerListener
	other.failsWith(1, "gregor metadata start-over")
	other.Settings = []string{"controller.quorum.voters=" + c.voters} // a cloned machine
	other.failsWith(1, "controller 1 is already running")
	_, rest, _ := strings.Cut(c.voters, ",")
	other.Settings = []string{"controller.quorum.voters=" + other.voters + "," + rest}
	other.failsWith(1, "controller 1 is already running")
}

// The leader has to send a snapshot before the member can store its new address.
func TestControllerMovesAfterALongAbsence(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, "metadata.etcd.snapshot.count=100")
	c.start("controller", 1, 2, 3)
	c.Stop(3)
	write := metadata.Txn{Then: []metadata.Op{{Kind: metadata.OpDelete, Key: "absent"}}}
	for range 800 { // etcd keeps 500 entries for members that are behind
		clustertest.Soon(t, "a write", func() bool {
			_, err := c.Node(1).Store.Txn(t.Context(), write)
			return err == nil
		})
	}
	c.changePort(3)
	c.start("controller", 3)
}

func TestControllersSwapTheirAddresses(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 2)
	c.start("controller", 1, 2)
	c.StopAll()
	c.ports[1], c.ports[2] = c.ports[2], c.ports[1]
	c.bootstrapFrom(1, 2)
	c.start("controller", 1, 2)
}

// The only controller cannot tell a new name from a copy, so it removes the broker's address.
func TestBrokerOutlivesANewNameOfItsController(t *testing.T) {
	t.Parallel()
	c := newEtcdCluster(t, 1)
	c.start("controller", 1)
	c.start("broker", 2)
	c.Stop(1)
	c.voters = strings.Replace(c.voters, "127.0.0.1", "localhost", 1)
	c.start("controller", 1)
	c.Node(1).Await("the broker's address", func(img *metadata.Image) bool {
		return clustertest.Serving(1)(img) && len(img.Broker(2).Endpoints) == 1
	})
	c.Stop(2)
}

// TestControllerMoves: a controller comes back at another address.
func TestControllerMoves(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3)
	c.start(bothRoles, 1, 2, 3)
	c.Node(1).Await("three brokers", clustertest.Serving(3))
	c.Stop(2)
	c.changePort(2)
	c.start(bothRoles, 2)
	c.Node(1).Await("three brokers again", clustertest.Serving(3))
	// The others reach it there: it makes the majority with either of them.
	c.Stop(1)
	c.Node(2).Await("two brokers", clustertest.Serving(2))
	c.start(bothRoles, 1)
	c.Stop(3)
	c.Node(2).Await("two brokers", clustertest.Serving(2))
}

// No node's file names an address at which another node runs, until that node has restarted too.
func TestRollingRestartWithTheFinalAddresses(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	if runtime.GOOS != "linux" {
		t.Skip("only Linux has the boot id that tells a directory from that of a cloned machine")
	}
	t.Parallel()
	c := newEtcdCluster(t, 3)
	c.start("controller", 1, 2, 3)
	for id := range c.ports {
		c.changePort(id)
	}
	for id := int32(1); id <= 3; id++ {
		c.Stop(id)
		c.start("controller", id)
	}
	c.awaitVoters(t, 1, "1", "2", "3")
}
