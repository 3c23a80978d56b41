package node_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/node/internal/datadir"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// moveDir moves a directory away, as a disk that is not mounted, and returns what brings
// it back in place of whatever is there by then.
func moveDir(t *testing.T, dir string) (back func()) {
	t.Helper()
	away := filepath.Join(t.TempDir(), "away")
	if err := os.Rename(dir, away); err != nil {
		t.Fatal(err)
	}
	return func() {
		t.Helper()
		if err := errors.Join(os.RemoveAll(dir), os.Rename(away, dir)); err != nil {
			t.Fatal(err)
		}
	}
}

// TestSingleNodeWithoutADisk: each of the disks of a single node is missing at a start,
// before and after a crash. Without the metadata it does not start and touches nothing;
// without a log directory it serves what is in the other one, and nothing of the missing
// one as empty. With all disks back every record is there.
func TestSingleNodeWithoutADisk(t *testing.T) {
	testutil.OnlyInFull(t, "it restarts a node with etcd several times, and waits for writes to fail")
	t.Parallel()
	const partitions = 4
	dir := t.TempDir()
	one, two, meta := filepath.Join(dir, "one"), filepath.Join(dir, "two"), filepath.Join(dir, "metadata")
	lines := []string{"log.dirs=" + one + "," + two, "metadata.log.dir=" + meta, "listeners=PLAINTEXT://127.0.0.1:0", "http.address="}
	write := func(n *clustertest.Node) (failed int) {
		t.Helper()
		cl := n.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.RecordRetries(0),
			kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0))
		defer cl.Close()
		for p := range int32(partitions) {
			patience := 20 * time.Second // so that a busy machine fails no write
			if n.Image().Topic("t").Partitions[p].Leader == metadata.NoLeader {
				patience = time.Second
			}
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			if cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Partition: p, Value: []byte("v")}).FirstErr() != nil {
				failed++
			}
			cancel()
		}
		return failed
	}
	n := startNode(t, node.Options{}, lines...)
	n.CreateTopic("t", partitions, 1)
	if failed := write(n); failed > 0 {
		t.Fatal("cannot write at all")
	}
	n.Stop()

	back := moveDir(t, meta)
	before := node.Tree(t, dir)
	_, err := clustertest.OnThisMachine(t).TryStart(node.Options{Config: clustertest.Values(t, lines...), Log: zerolog.Nop()})
	var refused *datadir.Error
	if !errors.As(err, &refused) || !strings.HasPrefix(refused.Dir, meta) || node.Tree(t, dir) != before {
		t.Errorf("without metadata: %v", err)
	}
	back()

	written := partitions
	for _, missing := range []string{one, two} {
		back := moveDir(t, missing)
		for range 2 {
			n = startNode(t, node.Options{}, lines...)
			failed := write(n)
			if failed != partitions/2 {
				t.Errorf("without %s %d of %d partitions are offline", missing, failed, partitions)
			}
			written += partitions - failed
			n.Stop()
		}
		back()
	}
	n = startNode(t, node.Options{}, lines...)
	n.Read("t", written)
	n.Stop()
}

func TestSingleNodeStartsWithoutItsFirstLogDirectory(t *testing.T) {
	t.Parallel()
	one := filepath.Join(t.TempDir(), "one")
	lines := []string{"log.dirs=" + one + "," + t.TempDir(), "metadata.log.dir=" + t.TempDir(), "listeners=PLAINTEXT://127.0.0.1:0", "http.address="}
	startNode(t, node.Options{}, lines...).Stop()
	broken := vfs.NewFaulty(vfs.OS{}, func(op vfs.Op) *vfs.Fault {
		if strings.HasPrefix(op.Name, one) {
			return &vfs.Fault{Err: syscall.EIO}
		}
		return nil
	})
	n, err := clustertest.OnThisMachine(t).TryStart(node.Options{FS: broken, Config: clustertest.Values(t, lines...), Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	if n.Logs.DirErr(one) == nil {
		t.Error("the directory is online")
	}
	_ = n.Close(t.Context()) // reports the directory
}

// TestClusterMemberWithoutADisk: a node of three has its log directories and its metadata
// on disks of their own. Of the log directories one or both are empty when it starts: it
// fetches what it had from the others, and is in sync again. Without its metadata it
// does not start.
func TestClusterMemberWithoutADisk(t *testing.T) {
	testutil.OnlyInFull(t, waitsForEtcd)
	t.Parallel()
	c := newEtcdCluster(t, 3, "min.insync.replicas=2")
	c.NodeSettings[3] = []string{"log.dirs=" + filepath.Join(c.dir, "3") + "," + filepath.Join(c.dir, "3-two"), "metadata.log.dir=" + filepath.Join(c.dir, "3-metadata")}
	c.start(bothRoles, 1, 2, 3)
	c.Node(1).Await("three brokers", clustertest.Serving(3))
	c.CreateTopic("t", 4, 3)
	cl := c.Node(1).Client(kgo.RequiredAcks(kgo.AllISRAcks()), kgo.DefaultProduceTopic("t"))
	defer cl.Close()
	written := 0
	write := func() {
		t.Helper()
		ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
		defer cancel()
		for range 20 {
			if err := cl.ProduceSync(ctx, kgo.StringRecord(fmt.Sprint(written))).FirstErr(); err != nil {
				t.Fatal(err)
			}
			written++
		}
	}
	write()
	for _, lost := range [][]string{{"3"}, {"3-two"}, {"3", "3-two"}} {
		c.Stop(3)
		write()
		for _, dir := range lost {
			if err := os.RemoveAll(filepath.Join(c.dir, dir)); err != nil {
				t.Fatal(err)
			}
		}
		c.start(bothRoles, 3)
		c.AwaitISR("t", 3)
		write()
		if c.Node(3).Logs.DirsMissing() {
			t.Errorf("directories are missed after %s were lost and all was fetched", lost)
		}
	}
	// The others go, and node 3 leads with what it fetched.
	c.Stop(1)
	if got := c.Node(3).Read("t", written); len(got) != written {
		t.Errorf("%d records of %d", len(got), written)
	}
	c.start(bothRoles, 1)

	c.Stop(3)
	if err := os.RemoveAll(filepath.Join(c.dir, "3-metadata")); err != nil {
		t.Fatal(err)
	}
	err := c.tryStart(bothRoles, 3)
	var refused *datadir.Error
	if !errors.As(err, &refused) || !strings.Contains(refused.Dir, "3-metadata") {
		t.Errorf("without metadata: %v", err)
	}
}
