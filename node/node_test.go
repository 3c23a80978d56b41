package node_test

import (
	"context"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kgo"
	"go.uber.org/goleak"

	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/metadata/etcdembed"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestMain(m *testing.M) {
	if lines := os.Getenv(nodeInProcess); lines != "" {
		if err := runNodeInProcess(lines); err != nil {
			panic(err)
		}
		return
	}
	if member := os.Getenv(etcdInProcess); member != "" {
		if err := runEtcdInProcess(member); err != nil {
			panic(err)
		}
		return
	}
	// The resolver makes its channels at the first lookup. Made in a bubble, they would crash the next test that uses them.
	_, _ = net.LookupHost("localhost")
	goleak.VerifyTestMain(m)
}

func TestRestartOnEmbeddedEtcd(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var cluster string
	for i, value := range []string{"a", "b", "c"} {
		n := startNode(t, node.Options{}, "log.dirs="+dir)
		if i > 0 && n.ClusterID() != cluster {
			t.Fatalf("cluster %s became %s", cluster, n.ClusterID())
		}
		cluster = n.ClusterID()
		n.Produce("t", value)
		if got := strings.Join(n.Read("t", i+1), ""); got != "abc"[:i+1] {
			t.Fatalf("got %q", got)
		}
		n.Stop()
	}
}

// externalEtcd starts an etcd server that listens, until the test and all that it
// starts afterwards have ended.
func externalEtcd(t *testing.T) (endpoint string) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	endpoint = l.Addr().String()
	server, err := etcdembed.Open(t.Context(), etcdembed.Options{Dir: t.TempDir(), ClientListener: l, Log: zerolog.Nop()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := server.Close(); err != nil {
			t.Error(err)
		}
	})
	return endpoint
}

// TestExternalEtcd runs brokers against an etcd server that listens: it keeps
// the topics, and new log directories join the cluster it knows.
func TestExternalEtcd(t *testing.T) {
	t.Parallel()
	endpoint := externalEtcd(t)
	dir := t.TempDir()
	keys := []string{"metadata.etcd.endpoints=" + endpoint, "metadata.etcd.prefix=/test"}
	n := startNode(t, node.Options{}, append(keys, "log.dirs="+dir)...)
	cluster := n.ClusterID()
	n.Produce("t", "v")
	n.Stop()

	n = startNode(t, node.Options{}, append(keys, "log.dirs="+dir)...)
	if got := n.Read("t", 1); got[0] != "v" {
		t.Fatalf("got %q", got)
	}
	n.Stop()

	n = startNode(t, node.Options{}, append(keys, "log.dirs="+t.TempDir())...)
	if n.ClusterID() != cluster {
		t.Fatalf("new directories joined cluster %s, want %s", n.ClusterID(), cluster)
	}
	n.Stop()

	_, err := clustertest.OnThisMachine(t).TryStart(node.Options{
		Config:    clustertest.Values(t, append(keys, "listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs="+t.TempDir())...),
		ClusterID: node.NewClusterID(), Log: zerolog.Nop(),
	})
	if err == nil || !strings.Contains(err.Error(), "belongs to cluster "+cluster) {
		t.Fatalf("got %v", err)
	}
}

func TestUnreachableEtcd(t *testing.T) {
	t.Parallel()
	_, err := clustertest.OnThisMachine(t).TryStart(node.Options{Log: zerolog.Nop(), Config: clustertest.Values(t, "metadata.etcd.endpoints="+testutil.ClosedPort(t), "metadata.etcd.dial.timeout.ms=200",
		"listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs="+t.TempDir())})
	if err == nil || !strings.Contains(err.Error(), "metadata: etcd") {
		t.Fatalf("got %v", err)
	}
}

// TestLastDirectoryFails ends the node, as nothing is left to serve.
func TestLastDirectoryFails(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		files := vfs.NewFaulty(vfs.NewMem(), nil)
		n, err := c.TryStart(node.Options{
			FS: files, Store: memstore.New(), Log: zerolog.Nop(),
			Config: clustertest.Values(t, "listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs="+t.TempDir()),
		})
		if err != nil {
			t.Fatal(err)
		}
		defer func() {
			if err := n.Close(context.Background()); !errors.Is(err, syscall.EIO) {
				t.Errorf("close: got %v, want the error of the disk", err)
			}
		}()
		n.Produce("t", "good")
		files.SetRule(func(op vfs.Op) *vfs.Fault {
			if op.Kind == vfs.OpWrite && filepath.Ext(op.Name) == ".log" {
				return &vfs.Fault{Err: syscall.EIO}
			}
			return nil
		})
		if err := n.TryProduce("t", []string{"bad"}, kgo.RecordRetries(10), kgo.RequestRetries(1)); err == nil {
			t.Error("a record was acknowledged that could not be written")
		}
		select {
		case <-n.Failed():
			if !errors.Is(n.Err(), syscall.EIO) {
				t.Errorf("failed with %v", n.Err())
			}
		case <-time.After(20 * time.Second):
			t.Fatal("the node did not fail")
		}
	})
}

func TestDirectoryInUse(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		dir := t.TempDir()
		c.StandaloneWith(node.Options{Store: memstore.New(), FS: clustertest.RealFiles}, "log.dirs="+dir)
		_, err := c.TryStart(node.Options{
			Store: memstore.New(), FS: clustertest.RealFiles, Log: zerolog.Nop(),
			Config: clustertest.Values(t, "listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs="+dir),
		})
		if !errors.Is(err, vfs.ErrLocked) {
			t.Fatalf("got %v", err)
		}
	})
}

func TestStartFailsCleanly(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	dir := t.TempDir()
	config := func(address string) node.Options {
		return node.Options{Log: zerolog.Nop(), Config: clustertest.Values(t, "listeners=PLAINTEXT://127.0.0.1:0", "http.address="+address, "log.dirs="+dir)}
	}
	if _, err := clustertest.OnThisMachine(t).TryStart(config(l.Addr().String())); err == nil || !strings.Contains(err.Error(), "http.address") {
		t.Fatalf("got %v", err)
	}
	// Everything that the failed start held is free again.
	n, err := clustertest.OnThisMachine(t).TryStart(config(""))
	if err != nil {
		t.Fatal(err)
	}
	n.Stop()

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := node.Start(ctx, config("")); err == nil {
		t.Fatal("started although it was told not to")
	}
}

func TestNodeLimitsRepeatedWarnings(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Voters: 1}, func(t *testing.T, c *clustertest.Cluster) {
		for range 10 * loglimit.Burst {
			c.Node(1).Log.Warn().Msg("flood")
		}
		c.Stop(1)
		if passed, counted := c.Logged(`"message":"flood"`), c.Logged(`"repeated":"flood"`); len(passed) > 2*loglimit.Burst || len(counted) == 0 {
			t.Errorf("%d lines passed, and the others were counted in %q", len(passed), counted)
		}
	})
}
