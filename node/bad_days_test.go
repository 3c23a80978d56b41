package node

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

func inSync(topic string, replicas int) func(*metadata.Image) bool {
	return func(img *metadata.Image) bool { return len(img.Topic(topic).Partitions[0].ISR) == replicas }
}

// The last leader returns with another disk than it stopped with. Broker 2 has all records.
func TestLastLeaderReturnsWithAnotherDisk(t *testing.T) {
	t.Parallel()
	for _, disk := range []string{"empty", "snapshot", "partition removed"} {
		runSimulated(t, disk, func(t *testing.T) {
			c := newCluster(t, 1)
			c.files[3] = realFiles
			c.start(bothRoles, 1)
			c.start("broker", 2, 3)
			dir, snapshot := filepath.Join(c.dir, "3"), filepath.Join(c.dir, "snapshot")
			createOn(t, c.nodes[1], "t", 3, 2)
			appendTo(t, c.nodes[1], "t", "a")
			c.stop(3)
			if err := os.CopyFS(snapshot, os.DirFS(dir)); err != nil {
				t.Fatal(err)
			}
			c.start("broker", 3)
			c.await(1, "both in sync", inSync("t", 2))
			appendTo(t, c.nodes[1], "t", "b")
			c.stop(2)
			c.stop(3)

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
			c.start("broker", 3)
			c.stop(3) // the second start has a clean shutdown behind it, and notices nothing
			c.start("broker", 3)
			if p := c.nodes[3].controller.Image().Topic("t").Partitions[0]; p.Leader != metadata.NoLeader {
				t.Fatalf("elected without broker 2: %+v", p)
			}
			c.start("broker", 2)
			c.await(1, "both in sync again", inSync("t", 2))
			wantValues(t, c.nodes[1], "t", "a", "b")
		})
	}
}

// The restore leaves out a broker that is gone, and the others have lost their tails in a power cut.
func TestRestoreWaitsForNoBrokerThatItLeftOut(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.start(bothRoles, 1)
	c.start("broker", 2, 3)
	createOn(t, c.nodes[1], "t", 1, 2, 3)
	appendTo(t, c.nodes[1], "t", "a")
	v := values(t, c.config(1, bothRoles)...)
	file := backUp(t, values(t, c.config(2, "broker")...))
	c.stop(3)
	c.stop(2)
	c.stop(1)
	if err := os.Truncate(filepath.Join(c.dir, "1", "t-0", "00000000000000000000.log"), 0); err != nil {
		t.Fatal(err)
	}
	restoreFrom(t, v, file, 1, 2)
	c.startRestored(2)
	c.await(1, "both in sync", inSync("t", 2))
	wantValues(t, c.nodes[1], "t", "a")
}
