package node_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/etcdstore"
	"github.com/gregor-broker/gregor/metadata/retry"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// awaitSpace polls, because etcd tells nobody when its size or its alarms change.
func awaitSpace(t *testing.T, n *clustertest.Node, reached func(metadata.Space) bool) {
	t.Helper()
	store := n.Store.(interface{ Space() metadata.Space })
	clustertest.Within(t, time.Minute, fmt.Sprint("the database of node ", n.ID()), func() error {
		if space := store.Space(); !reached(space) {
			return fmt.Errorf("%+v", space)
		}
		return nil
	})
}

// TestFullMetadata: somebody fills the metadata's databases of three controllers. They tell
// before no change is possible any more, records are written and read all the same, the
// nodes stop quickly, and after a restart with a larger quota everything is possible again.
func TestFullMetadata(t *testing.T) {
	testutil.OnlyInFull(t, "fills the databases of three etcd members")
	const quota, valueBytes, shortStop = 24 << 20, 48 << 10, 15 * time.Second
	c := newEtcdCluster(t, 3)
	lines := []string{"http.address=127.0.0.1:0", "min.insync.replicas=2"}
	c.Settings = append(lines[:2:2], fmt.Sprint("metadata.etcd.quota.bytes=", quota))
	c.start(bothRoles, 1, 2, 3)
	c.Node(1).Await("three brokers", clustertest.Serving(3))
	create := func(name string) error {
		return c.Node(1).Controller.CreateTopics(t.Context(), []metadata.NewTopic{{Name: name, Partitions: 3, ReplicationFactor: 3}}, false)[0].Err
	}
	if err := create("t"); err != nil {
		t.Fatal(err)
	}
	others, err := etcdstore.Dial(t.Context(), etcdstore.DialOptions{
		Options: etcdstore.Options{Prefix: "/others/", Log: zerolog.Nop()}, Endpoints: []string{fmt.Sprint("127.0.0.1:", c.ports[1])}, DialTimeout: 10 * time.Second,
	})
	if err != nil {
		t.Fatal(err)
	}
	warned := false
	for i := 0; ; i++ {
		value := make([]byte, valueBytes)
		if warned { // the rest of the quota and the reserve can go quickly
			value = make([]byte, 10*valueBytes)
		}
		// All members defragment meanwhile, and a write that waits for that on a busy disk times out.
		_, err := retry.Commit(t.Context(), others, metadata.Txn{Then: []metadata.Op{{Key: fmt.Sprint(i), Value: value}}})
		if errors.Is(err, metadata.ErrNoSpace) {
			break
		}
		if err != nil || i > 10*quota/valueBytes {
			t.Fatal(i, err)
		}
		if i == quota/10*8/valueBytes {
			// etcd learns its size ten times a second. Without a wait the last fifth may be filled in between.
			awaitSpace(t, c.Node(1), metadata.Space.Crowded)
		}
		status, said := c.Node(1).Do(http.MethodGet, "/readyz?verbose", "")
		warned = warned || status == http.StatusOK && strings.Contains(said, "[!]metadata space ok, but the metadata's database has ")
	}
	if err := others.Close(); err != nil {
		t.Fatal(err)
	}
	if !warned {
		t.Error("no warning before it was full")
	}
	for id, n := range c.Nodes() {
		awaitSpace(t, n, func(s metadata.Space) bool { return s.Full })
		if status, said := n.Do(http.MethodGet, "/readyz?verbose", ""); status != http.StatusOK || !strings.Contains(said, "[!]metadata space ok, but the metadata's database is full") {
			t.Errorf("node %d: %d %s", id, status, said)
		}
		if _, said := n.Do(http.MethodGet, "/metrics", ""); !strings.Contains(said, "\ngregor_metadata_full 1\n") || !strings.Contains(said, fmt.Sprintf("\ngregor_metadata_quota_bytes %g\n", float64(quota))) {
			t.Errorf("node %d: %s", id, said)
		}
	}
	cl := c.Node(1).Client(kgo.DisableIdempotentWrite())
	if err := cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: []byte("while full")}).FirstErr(); err != nil {
		t.Error(err)
	}
	cl.Close()

	for _, id := range []int32{1, 2, 3} {
		began := time.Now()
		c.Stop(id)
		took := time.Since(began)
		t.Logf("node %d stopped in %v", id, took)
		if took > shortStop {
			t.Errorf("node %d took %v to stop", id, took)
		}
	}
	c.Settings = append(lines[:2:2], fmt.Sprint("metadata.etcd.quota.bytes=", 4*quota))
	c.start(bothRoles, 1, 2, 3)
	c.Node(1).Await("three brokers", clustertest.Serving(3))
	if err := create("later"); err != nil {
		t.Error(err)
	}
	// The status also depends on replicas, which may still be catching up.
	if status, said := c.Node(1).Do(http.MethodGet, "/readyz?verbose", ""); !strings.Contains(said, "[+]metadata space ok") {
		t.Errorf("%d %s", status, said)
	}
	c.Read("t", 1)
}

// A StatefulSet replaces one pod and waits until it is ready, while the other controllers still have the old quota.
func TestRollingRestartRaisesTheQuotaOfAFullDatabase(t *testing.T) {
	testutil.OnlyInFull(t, "fills the databases of three etcd members")
	const quota = 16 << 20
	c := newEtcdCluster(t, 3, fmt.Sprint("metadata.etcd.quota.bytes=", quota))
	c.start(bothRoles, 1, 2, 3)
	c.Node(1).Await("three brokers", clustertest.Serving(3))
	create := func(name string) error {
		return c.Node(1).Controller.CreateTopics(t.Context(), []metadata.NewTopic{{Name: name, Partitions: 3, ReplicationFactor: 3}}, false)[0].Err
	}
	if err := create("t"); err != nil {
		t.Fatal(err)
	}
	for i := range 34 {
		filler := metadata.Op{Key: fmt.Sprint("filler/", i), Value: make([]byte, 512<<10)}
		if _, err := retry.Commit(t.Context(), c.Node(1).Store, metadata.Txn{Then: []metadata.Op{filler}}); err != nil {
			t.Fatal(err)
		}
	}
	for _, n := range c.Nodes() {
		awaitSpace(t, n, func(s metadata.Space) bool { return s.Full })
	}
	if err := create("rejected"); !errors.Is(err, kerr.KafkaStorageError) {
		t.Errorf("a new topic in a full database: %v", err)
	}
	c.Settings = []string{fmt.Sprint("metadata.etcd.quota.bytes=", 8*quota)}
	for _, id := range []int32{3, 2, 1} {
		c.Stop(id)
		c.start(bothRoles, id)
		c.AwaitISR("t", 3)
	}
	if err := create("later"); err != nil {
		t.Error(err)
	}
}
