package node_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Broker 3 has a partition on each of two disks and stops last. Broker 2, which has the other replicas, stays down. So broker 3
// leads again exactly where its replica keeps a rank.
func TestOldStampCostsOnlyTheRanksOfItsDisk(t *testing.T) {
	for name, change := range map[string]struct {
		// apply changes the disks of the stopped broker, and returns its log directories.
		apply      func(c *clustertest.Cluster, files vfs.FS) (string, error)
		firstLeads bool
	}{
		"a disk is not mounted once": {firstLeads: true, apply: func(c *clustertest.Cluster, files vfs.FS) (string, error) {
			err := files.Rename("/b", "/unmounted")
			c.Start(3)
			c.Node(1).Await("the first topic is served", func(img *metadata.Image) bool { return img.Topic("first").Partitions[0].Leader == 3 })
			c.Stop(3)
			return "/a,/b", errors.Join(err, files.RemoveAll("/b"), files.Rename("/unmounted", "/b"))
		}},
		"a partition is moved to a new disk": {firstLeads: true, apply: func(_ *clustertest.Cluster, files vfs.FS) (string, error) {
			return "/a,/b,/c", errors.Join(files.MkdirAll("/c"), files.Rename("/b/second-0", "/c/second-0"))
		}},
		"a restored disk lacks its partition": {firstLeads: true, apply: func(_ *clustertest.Cluster, files vfs.FS) (string, error) {
			return "/a,/b", errors.Join(files.Remove("/b/gregor.stamp"), files.RemoveAll("/b/second-0"))
		}},
		"a partition is moved off a restored disk": {apply: func(_ *clustertest.Cluster, files vfs.FS) (string, error) {
			return "/a,/b", errors.Join(files.Remove("/b/gregor.stamp"), files.Remove("/b/.kafka_cleanshutdown"), files.Rename("/b/second-0", "/a/second-0"))
		}},
	} {
		options := clustertest.Options{Voters: 1, SeparateRoles: true, Settings: []string{"min.insync.replicas=1", "unclean.recovery.timeout.ms=2000"}}
		clustertest.RunCase(t, name, options, func(t *testing.T, c *clustertest.Cluster) {
			stopWithATopicOnEachDisk(t, c)
			dirs, err := change.apply(c, c.Disk(3))
			if err != nil {
				t.Fatal(err)
			}
			c.NodeSettings[3] = []string{"log.dirs=" + dirs}
			c.Start(3)
			c.Node(1).Await("broker 3 serves, and the first topic has its leader if it is to get one", func(img *metadata.Image) bool {
				return img.Broker(3).Active() && (img.Topic("first").Partitions[0].Leader == 3) == change.firstLeads
			})
			p := c.Node(1).Image().Topic("second").Partitions[0]
			if got := fmt.Sprint(p.Leader, p.ISR, p.ELR, p.LastKnownELR); got != "-1 [] [] []" {
				t.Errorf("leader, ISR, ELR and last known ELR of the second topic: %s", got)
			}
		})
	}
}

func stopWithATopicOnEachDisk(t *testing.T, c *clustertest.Cluster) {
	c.NodeSettings[3] = []string{"log.dirs=/a,/b"}
	c.Start(1)
	c.StartTogether([]int32{2, 3})
	c.AwaitBrokers(2)
	for _, name := range []string{"first", "second"} {
		c.Node(3).CreateTopicOn(name, [][]int32{{3, 2}})
		c.Produce(name, "a")
	}
	c.Stop(2)
	c.Stop(3)
	if _, err := c.Disk(3).Stat("/b/second-0"); err != nil {
		t.Fatal(err)
	}
}

// The last leader returns with another disk than it stopped with. Broker 2 has all records.
func TestLastLeaderReturnsWithAnotherDisk(t *testing.T) {
	t.Parallel()
	for _, disk := range testutil.Size([]string{"snapshot"}, []string{"empty", "snapshot", "partition removed"}) {
		root := t.TempDir()
		clustertest.RunCase(t, disk, clustertest.Options{Nodes: 2, Voters: 1}, func(t *testing.T, c *clustertest.Cluster) {
			dir, snapshot := filepath.Join(root, "3"), filepath.Join(root, "snapshot")
			c.NodeSettings[3] = []string{"log.dirs=" + dir}
			c.Adjust = func(id int32, o *node.Options) {
				if id == 3 {
					o.FS = clustertest.RealFiles
				}
			}
			c.Start(3)
			c.AwaitBrokers(3)
			c.CreateTopicOn("t", [][]int32{{3, 2}})
			c.Produce("t", "a")
			c.Stop(3)
			if err := os.CopyFS(snapshot, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			c.Start(3)
			c.AwaitISR("t", 2)
			c.Produce("t", "b")
			c.Stop(2)
			c.Stop(3)

			removed := dir
			if disk == "partition removed" {
				removed = filepath.Join(dir, "t-0")
			}
			err := os.RemoveAll(removed)
			if disk == "snapshot" && err == nil {
				err = os.Rename(snapshot, dir)
			}
			if err != nil {
				t.Fatal(err)
			}
			c.Start(3)
			c.Stop(3) // the second start has a clean shutdown behind it, and notices nothing
			c.Start(3)
			if p := c.Node(3).Image().Topic("t").Partitions[0]; p.Leader != metadata.NoLeader {
				t.Fatalf("elected without broker 2: %+v", p)
			}
			c.Start(2)
			c.AwaitISR("t", 2)
			c.Node(1).WantValues("t", "a", "b")
		})
	}
}
