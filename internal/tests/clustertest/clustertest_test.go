package clustertest_test

import (
	"fmt"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/internal/tests/clustertest"
	"github.com/gregor-broker/gregor/storage/remote"
)

func TestALostLeaderIsReplacedAndComesBack(t *testing.T) {
	for name, lose := range map[string]func(c *clustertest.Cluster, id int32) (bringBack func()){
		"stop":   func(c *clustertest.Cluster, id int32) func() { c.Stop(id); return func() { c.Start(id) } },
		"kill":   func(c *clustertest.Cluster, id int32) func() { c.Kill(id); return func() { c.Start(id) } },
		"unplug": (*clustertest.Cluster).Unplug,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := clustertest.New(t, clustertest.Options{Nodes: 3, Settings: []string{"min.insync.replicas=2"}, Bucket: remote.NewMemory()})
				client := c.Client(kgo.DefaultProduceTopic("t"))
				if _, err := kadm.NewClient(client).CreateTopic(t.Context(), 1, 3, nil, "t"); err != nil {
					t.Fatal(err)
				}
				produceWithISR := func(size int, offset int64) {
					t.Helper()
					c.Eventually("the ISR", func() error {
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
				resp, err := c.HTTP().Get("http://" + c.Node(leader).HTTPAddr() + "/metrics")
				if err != nil {
					t.Fatal(err)
				}
				if resp.Body.Close(); resp.StatusCode != http.StatusOK {
					t.Error(resp.Status)
				}
			})
		})
	}
}
