package cluster

import (
	"fmt"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestALostLeaderIsReplacedAndComesBack(t *testing.T) {
	for name, lose := range quickCases(map[string]func(c *clustertest.Cluster, id int32) (bringBack func()){
		"stop":   func(c *clustertest.Cluster, id int32) func() { c.Stop(id); return func() { c.Start(id) } },
		"kill":   func(c *clustertest.Cluster, id int32) func() { c.Kill(id); return func() { c.Start(id) } },
		"unplug": (*clustertest.Cluster).Unplug,
	}, "stop", "kill") {
		options := clustertest.Options{Nodes: 3, Settings: []string{"min.insync.replicas=2"}, Bucket: remote.NewMemory()}
		clustertest.RunCase(t, name, options, func(t *testing.T, c *clustertest.Cluster) {
			client := c.Client(kgo.DefaultProduceTopic("t"))
			c.CreateTopic("t", 1, 3)
			produceWithISR := func(size int, offset int64) {
				t.Helper()
				c.Eventually("the ISR", func() error { // not AwaitISR, because an unplugged node sees no change
					if p := c.Image().Topic("t").Partitions[0]; len(p.ISR) != size {
						return fmt.Errorf("%+v", p)
					}
					return nil
				})
				if r, err := client.ProduceSync(t.Context(), kgo.StringRecord("v")).First(); err != nil || r.Offset != offset {
					t.Fatalf("offset %d, want %d: %v", r.Offset, offset, err)
				}
			}
			produceWithISR(3, 0)
			time.Sleep(2 * time.Second) // The failure detector suspects only a node that it has heard.
			leader, began := c.Image().Topic("t").Partitions[0].Leader, time.Now()
			bringBack := lose(c, leader)
			limit := 2 * time.Second
			if name == "unplug" {
				limit = 5 * time.Second // only the heartbeats notice
			}
			time.Sleep(time.Until(began.Add(limit))) // simulated time
			if p := c.Image().Topic("t").Partitions[0]; p.Leader == leader || p.Leader < 0 {
				t.Fatalf("%v after the loss of broker %d: %+v", limit, leader, p)
			}
			produceWithISR(2, 1)
			bringBack()
			produceWithISR(3, 2)
			c.AwaitISR("t", 3)
			c.Produce("t", "last")
			if got := fmt.Sprint(c.Read("t", 4)); got != "[v v v last]" {
				t.Errorf("read %s", got)
			}
			resp, err := c.HTTP().Get("http://" + c.Node(leader).HTTPAddr() + "/metrics")
			if err != nil {
				t.Fatal(err)
			}
			if resp.Body.Close(); resp.StatusCode != http.StatusOK {
				t.Error(resp.Status)
			}
		})
	}
}

// This is the example of design/testing.md.
func TestRecordsOutliveTheirLeader(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("orders", 1, 3, "min.insync.replicas=2")
		c.Produce("orders", "a", "b")
		c.Kill(c.Image().Topic("orders").Partitions[0].Leader) // see also Stop, Unplug and Disk
		c.AwaitISR("orders", 2)
		if got := c.Read("orders", 2); !slices.Equal(got, []string{"a", "b"}) {
			t.Errorf("read %q", got)
		}
	})
}
