package node_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestNoHandOverUnlessAsked: with controlled.shutdown.enable=false a broker goes
// without handing over what it leads; with true it hands over first.
func TestNoHandOverUnlessAsked(t *testing.T) {
	t.Parallel()
	for _, enabled := range []bool{false, true} {
		options := clustertest.Options{Nodes: 2, Voters: 2, Settings: []string{fmt.Sprintf("controlled.shutdown.enable=%v", enabled)}}
		clustertest.RunCase(t, fmt.Sprint(enabled), options, func(t *testing.T, c *clustertest.Cluster) {
			c.Node(2).CreateTopicOn("t", [][]int32{{2, 1}})
			c.Node(2).HandOver(t.Context())
			img := c.Node(2).Image()
			if b, leader := img.Broker(2), img.Topic("t").Partitions[0].Leader; b.ShuttingDown != enabled || leader == 1 != enabled {
				t.Errorf("controlled.shutdown.enable=%v: shutting down %v, the leader is %d", enabled, b.ShuttingDown, leader)
			}
		})
	}
}

// TestControlledShutdown: a broker that stops in order hands its leadership over
// first, and its clean shutdown keeps it eligible.
func TestControlledShutdown(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Voters: 3}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 6, 3)
		stopped := c.Node(1).Image().ControllerID()
		c.Stop(stopped)
		c.Await("two lead all", func(img *metadata.Image) bool {
			for _, p := range img.Topic("t").Partitions {
				if p.Leader == stopped || p.Leader < 0 || len(p.ISR) != 2 {
					return false
				}
			}
			return img.ControllerID() != stopped
		})
	})
}

// TestCloseCutsOffWhatDoesNotEnd closes a node whose client never finishes its
// request: the logs must still be marked clean.
func TestCloseCutsOffWhatDoesNotEnd(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		dir := t.TempDir()
		n := c.StandaloneWith(node.Options{Store: memstore.New(), FS: clustertest.RealFiles}, "log.dirs="+dir)
		conn := n.Dial(n.Addr(""))
		defer conn.Close()
		if _, err := conn.Write([]byte{0, 0, 0, 10, 0, 18, 0, 0, 0, 0, 0, 1, 0xff, 0xff, 0, 0, 0, 100, 0, 18}); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(conn, make([]byte, 8)); err != nil {
			t.Fatal(err)
		}
		n.Stop()
		if _, err := os.Stat(filepath.Join(dir, ".kafka_cleanshutdown")); err != nil {
			t.Error(err)
		}
	})
}
