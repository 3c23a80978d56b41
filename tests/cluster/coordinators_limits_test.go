package cluster

import (
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// TestLimitsAreDynamic changes limits while the broker runs, as
// kafka-configs.sh --entity-type brokers --entity-default does.
func TestLimitsAreDynamic(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Standalone("http.address=127.0.0.1:0", "producer.id.expiration.check.interval.ms=20")
		addr := n.Addr("")
		set := func(key, value string) {
			t.Helper()
			op := metadata.ConfigOp{Key: key, Kind: metadata.ConfigSet, Value: &value}
			if value == "" {
				op = metadata.ConfigOp{Key: key, Kind: metadata.ConfigDelete}
			}
			res := n.Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{{
				Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}, Ops: []metadata.ConfigOp{op},
			}}, false)
			if res[0].Err != nil {
				t.Fatal(res[0].Err)
			}
		}
		n.Produce("t", "a value")
		wantMetrics(t, n, map[string]string{"producer_ids": "1"})
		set("producer.id.expiration.ms", "1")
		clustertest.Soon(t, "producers to be forgotten", func() bool { return clustertest.Scrape(t, n)["producer_ids"] == "0" })

		first := n.Dial(addr)
		if err := askVersions(first); err != nil {
			t.Fatal(err)
		}
		for _, limit := range []struct{ key, value string }{
			{"max.connections.per.ip", "1"},
			{"max.connections.per.ip.overrides", "127.0.0.1:1,localhost:1"},
		} {
			set(limit.key, limit.value)
			// The new limit is taken up soon.
			clustertest.Soon(t, limit.key+" to hold", func() bool { return !letsIn(t, n) })
			if err := askVersions(first); err != nil {
				t.Errorf("%s: the first connection ended: %v", limit.key, err)
			}
			set(limit.key, "")
			clustertest.Soon(t, limit.key+" to be lifted", func() bool { return letsIn(t, n) })
		}
		for _, key := range []string{"max.connections", "listener.name.plaintext.max.connections"} {
			set(key, "1")
			var next net.Conn
			clustertest.Soon(t, key+" to hold", func() bool {
				next = n.Dial(addr)
				if err := next.SetDeadline(time.Now().Add(50 * time.Millisecond)); err != nil {
					t.Fatal(err)
				}
				err := askVersions(next)
				if err == nil {
					_ = next.Close()
				}
				return errors.Is(err, os.ErrDeadlineExceeded)
			})
			if err := askVersions(first); err != nil {
				t.Errorf("%s: the first connection ended: %v", key, err)
			}
			set(key, "")
			if err := next.SetDeadline(time.Now().Add(time.Minute)); err != nil {
				t.Fatal(err)
			}
			// It was accepted late, and is served now.
			if err := readAnswer(next); err != nil {
				t.Errorf("%s: who had to wait was not served: %v", key, err)
			}
			_ = next.Close()
		}
	})
}

// Between two brokers, release 0.7.0 needed three connections with one replica fetcher.
func TestReplicationWorksUnderATightLimitPerAddress(t *testing.T) {
	limits := []string{"max.connections.per.ip.overrides=" + clustertest.ClientIP + ":100," + clustertest.IP(1) + ":100", "max.connections.per.ip=3"}
	for name, settings := range quickCases(map[string][]string{"from the start": limits, "set later": nil}, "set later") {
		options := clustertest.Options{Nodes: 4, Voters: 1, SeparateRoles: true, Settings: settings}
		clustertest.RunCase(t, name, options, func(t *testing.T, c *clustertest.Cluster) {
			c.AwaitBrokers(3)
			if settings == nil {
				change := metadata.ConfigAlteration{Resource: metadata.ConfigResource{Type: metadata.ConfigBroker}}
				for _, line := range limits {
					key, value, _ := strings.Cut(line, "=")
					change.Ops = append(change.Ops, metadata.ConfigOp{Key: key, Value: &value})
				}
				if err := c.Node(2).Controller.AlterConfigs(t.Context(), []metadata.ConfigAlteration{change}, false)[0].Err; err != nil {
					t.Fatal(err)
				}
			}
			c.CreateTopicOn("orders", [][]int32{{4, 2, 3}}, "min.insync.replicas=2")
			// A node's clients run on the node's machine by default, where they would use up the connections of its address.
			remote := *c.Node(2)
			remote.Machine = c.Machine
			remote.Produce("orders", "a")
			c.AwaitISR("orders", 3)
			c.Kill(4)
			c.AwaitISR("orders", 2)
			remote.Produce("orders", "b")
			remote.WantValues("orders", "a", "b")
		})
	}
}

// letsIn tells whether a new connection is served.
func letsIn(t *testing.T, n *clustertest.Node) bool {
	t.Helper()
	c := n.Dial(n.Addr(""))
	defer c.Close()
	return askVersions(c) == nil
}

// askVersions tells whether a connection is served.
func askVersions(c net.Conn) error {
	frame := kmsg.NewRequestFormatter().AppendRequest(nil, &kmsg.ApiVersionsRequest{}, 1)
	_, err := c.Write(frame)
	return errors.Join(err, readAnswer(c))
}

func readAnswer(c net.Conn) error {
	var size [4]byte
	_, err := io.ReadFull(c, size[:])
	if err == nil {
		_, err = io.CopyN(io.Discard, c, int64(size[2])<<8|int64(size[3]))
	}
	return err
}
