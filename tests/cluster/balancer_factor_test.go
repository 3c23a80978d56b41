package cluster

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestReplicationFactorGoesUpAndDown(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	withBalancer(t, 4, []string{"balancer.mode=off", "replica.fetch.max.bytes=100000", "balancer.throttle.bytes.per.second=1", "offsets.topic.num.partitions=2"}, func(t *testing.T, c *balancedCluster) {
		admin := kadm.NewClient(c.client)
		_, err := admin.CreateTopic(c.ctx, 4, 2, nil, "t")
		check(c.t, err)
		c.await("the offsets topic", func() bool { return admin.FindGroupCoordinators(c.ctx, "g").Ok() })
		c.fill(4_000_000)
		post := func(body string) (change balance.FactorChange) {
			t.Helper()
			c.await(body, func() bool {
				resp, err := c.Node(2).HTTP().Post("http://"+c.Node(2).HTTPAddr()+"/balance/replicas", "application/json", strings.NewReader(body))
				check(c.t, err)
				defer resp.Body.Close()
				return resp.StatusCode == http.StatusOK && json.NewDecoder(resp.Body).Decode(&change) == nil
			})
			return change
		}
		all := func(topic string, holds func(*metadata.Partition) bool) bool {
			return !slices.ContainsFunc(c.Image().Topic(topic).Partitions, func(p *metadata.Partition) bool { return !holds(p) })
		}
		awaitFactor := func(topic string, factor int) {
			t.Helper()
			c.await("the factor of "+topic, func() bool {
				return all(topic, func(p *metadata.Partition) bool {
					return len(p.Replicas) == factor && len(p.ISR) == factor && !p.Pinned()
				})
			})
		}
		copying := func() bool { return all("t", (*metadata.Partition).Reassigning) }

		post(`{"topics":["t"],"replicas":3}`)
		c.await("the moves", copying)
		time.Sleep(20 * time.Second) // without the throttle, the moves would end within this simulated time
		if !copying() {
			t.Fatal("the moves are not throttled")
		}
		if change := post(`{"topics":["t"],"replicas":2}`); !change.Accepted || len(c.Image().BalancerMemory().Factors) > 0 {
			t.Fatalf("undoing the change: %+v", change)
		}
		awaitFactor("t", 2)

		// The change outlasts its controller, and a pause that cancels its moves.
		if change := post(`{"all":true,"replicas":4}`); !change.Accepted || change.Added != 4*2+2 {
			t.Fatalf("%+v", change)
		}
		c.killController()
		c.set("balancer.paused", "true")
		awaitFactor("t", 2)
		c.set("balancer.throttle.bytes.per.second", "10000000")
		c.set("balancer.paused", "false")
		c.under(20_000, func() {
			awaitFactor("t", 4)
			awaitFactor(metadata.OffsetsTopic, 4)
			change := post(`{"topics":["t","__consumer_offsets"],"replicas":2,"allowRemoval":true}`)
			if change.Accepted || change.Blocked != 1 || !strings.Contains(change.Obstacles[0].Message, "put offsets.topic.replication.factor=2") {
				t.Fatalf("an internal topic below its setting: %+v", change)
			}
			if change := post(`{"topics":["t"],"replicas":2,"allowRemoval":true}`); change.Removed != 4*2 {
				t.Fatalf("%+v", change)
			}
			awaitFactor("t", 2)
		})
		c.await("an empty memory", func() bool { return len(c.Image().BalancerMemory().Factors) == 0 })
		if c.Image().BalancerMemory().ReassignedMs != 0 {
			t.Error("the changes count as somebody else's reassignments")
		}
		c.verify()
	})
}
