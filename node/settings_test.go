package node_test

import (
	"bytes"
	"strings"
	"testing"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/memstore"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestSettingsOfBrokersCount where the controller, which stores no records, has none; and
// each node says which of its own do not.
func TestSettingsOfBrokersCount(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 1, Voters: 1, SeparateRoles: true}, func(t *testing.T, c *clustertest.Cluster) {
		c.Settings = []string{"min.insync.replicas=2", "default.replication.factor=2", "num.partitions=3"}
		c.Start(11)
		c.Settings = []string{"min.insync.replicas=1", "num.partitions=3", "unclean.leader.election.enable=true"}
		c.Start(12)
		c.Node(11).Await("two brokers", clustertest.Serving(2))
		r := c.Node(11).Controller.CreateTopics(t.Context(), []metadata.NewTopic{{Name: "t", Partitions: -1, ReplicationFactor: -1}}, false)[0]
		if r.Err != nil || r.Partitions != 3 || r.ReplicationFactor != 2 {
			t.Errorf("created %+v", r)
		}
		all := metadata.ConfigResource{Type: metadata.ConfigBroker}
		if got := c.Node(11).Image().Config(all)["min.insync.replicas"]; got != "2" {
			t.Errorf("the cluster has min.insync.replicas=%q, its first broker 2", got)
		}

		var log bytes.Buffer
		c.Node(12).WarnOfUnheeded(c.Config(12), &log)
		for key, want := range map[string]bool{
			`"key":"min.insync.replicas","here":"1","counts":"2"`:                   true,
			`"key":"unclean.leader.election.enable","here":"true","counts":"false"`: true,
			`num.partitions`: false,
		} {
			if strings.Contains(log.String(), key) != want {
				t.Errorf("warned of %s: %v\n%s", key, !want, log.String())
			}
		}
	})
}

// TestStartBesideBadDynamicSettings starts with settings in the metadata that today's
// rules refuse and that yesterday's took: they cost a warning, not the broker.
func TestStartBesideBadDynamicSettings(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		store := memstore.New()
		defer store.Close()
		v := clustertest.Values(t, "listeners=PLAINTEXT://127.0.0.1:0", "http.address=", "log.dirs="+t.TempDir(), "max.connections=40")
		start := func() *clustertest.Node {
			n, err := c.TryStart(node.Options{Config: v, Store: store, Log: zerolog.New(zerolog.ConsoleWriter{Out: t.Output(), NoColor: true})})
			if err != nil {
				t.Fatal(err)
			}
			return n
		}
		start().Stop()

		kvs, revision, err := store.Get(t.Context(), "")
		if err != nil {
			t.Fatal(err)
		}
		image, err := metadata.FromKVs(kvs, revision)
		if err != nil {
			t.Fatal(err)
		}
		var ops []metadata.ConfigOp
		for key, value := range map[string]string{
			"max.connections.per.ip.overrides": "myhost", "max.connections": "0", "log.cleaner.threads": "20000", "log.roll.ms": "0",
		} {
			ops = append(ops, metadata.ConfigOp{Key: key, Value: &value})
		}
		all := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: ops}
		for _, d := range metadata.AlterConfigs(image, &metadata.Env{}, []metadata.ConfigAlteration{all}) {
			if d.Result.Err != nil {
				t.Fatal(d.Result)
			}
			if _, err := store.Txn(t.Context(), metadata.TxnOf(nil, d.Plan.Commit)); err != nil {
				t.Fatal(err)
			}
		}

		n := start()
		defer n.Stop()
		n.Produce("t", "v")
		if got := v.Int("max.connections"); got != 40 {
			t.Errorf("max.connections is %d, want what the file says", got)
		}
	})
}

func TestRaisedMinISRInTheFilesTakesEffect(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		const key = "min.insync.replicas"
		restart := func(id int32, inFile, want string) {
			t.Helper()
			c.Stop(id)
			if got := c.Start(id, key+"="+inFile).Image().Config(metadata.ConfigResource{Type: metadata.ConfigBroker})[key]; got != want {
				t.Fatalf("after broker %d has started with %s=%s, the cluster has %s, want %s", id, key, inFile, got, want)
			}
			c.AwaitISR("orders", 3)
		}
		c.CreateTopic("orders", 1, 3)
		restart(1, "2", "1")
		restart(2, "22", "1")
		restart(3, "2", "2")
		for id := range c.Nodes() {
			c.Node(id).Await("the raised value", func(img *metadata.Image) bool { return img.TopicDefaults(id)[key] == "2" })
		}

		// An operator has lowered the value in an outage, and the next start must not stop the writes again.
		lower := metadata.ConfigAlteration{
			Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: []metadata.ConfigOp{{Key: key, Value: new("1")}},
		}
		if r := c.Node(1).Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{lower}, false)[0]; r.Err != nil {
			t.Fatal(r)
		}
		restart(3, "2", "1")
	})
}
