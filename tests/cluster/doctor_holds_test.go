package cluster

import (
	"fmt"
	"net/http"
	"regexp"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// cluster has a compacted topic with three replicas.
type holdingCluster struct {
	*clustertest.Cluster
	t      *testing.T
	client *kgo.Client
}

func withHolds(t *testing.T, test func(*testing.T, *holdingCluster)) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: []string{
		"log.cleaner.backoff.ms=1000", "balancer.mode=off",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS", // opens the console
	}}, func(t *testing.T, c *clustertest.Cluster) {
		c.CreateTopic("t", 1, 3, "cleanup.policy=compact", "segment.ms=100", "delete.retention.ms=100", "min.cleanable.dirty.ratio=0.01")
		test(t, &holdingCluster{c, t, c.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))})
	})
}

// compact has the running cleaners go over the topic several times.
func (c *holdingCluster) compact() {
	c.t.Helper()
	for range 6 {
		if err := c.client.ProduceSync(c.t.Context(), kgo.KeyStringRecord("key", "value")).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
	}
}

func (c *holdingCluster) roles() (leader, follower, other int32) {
	p := c.Image().Topic("t").Partitions[0]
	return p.Leader, p.Leader%3 + 1, (p.Leader+1)%3 + 1
}

func (c *holdingCluster) wantPage(id int32, path, pattern string, matches bool) {
	c.t.Helper()
	if status, page := c.Node(id).Do(http.MethodGet, path, ""); status != http.StatusOK || regexp.MustCompile(pattern).MatchString(page) != matches {
		c.t.Errorf("%s of broker %d: status %d; matches %q: %v\n%s", path, id, status, pattern, !matches, page)
	}
}

func TestHoldIsReportedUntilTheReplicaHasCompacted(t *testing.T) {
	for name, test := range quickCases(map[string]struct {
		disable func(c *holdingCluster, id int32)
		advice  string
	}{
		"down": {func(c *holdingCluster, id int32) { c.Stop(id) }, "reassign its replicas"},
		"cleaner disabled": {func(c *holdingCluster, id int32) {
			c.Stop(id)
			c.Start(id, "log.cleaner.enable=false")
		}, "its log cleaner"},
	}, "down") {
		t.Run(name, func(t *testing.T) {
			withHolds(t, func(t *testing.T, c *holdingCluster) {
				c.compact()
				leader, holder, other := c.roles()
				const anyHold = `gregor_compaction_held_offsets\{replica="\d"\} [1-9]`
				c.wantPage(leader, "/metrics", anyHold, false)

				test.disable(c, holder)
				c.compact()
				c.wantPage(leader, "/metrics", fmt.Sprintf(`gregor_compaction_held_offsets\{replica="%d"\} [1-9]`, holder), true)
				c.wantPage(leader, "/metrics", fmt.Sprintf(`gregor_compaction_held_offsets\{replica="%d"\} 0`, other), true)
				c.wantPage(other, "/ui/", fmt.Sprintf("Broker %d holds back tombstones.*%s", holder, test.advice), true)

				if len(c.Running()) == 3 {
					c.Stop(holder)
				}
				c.Start(holder)
				time.Sleep(10 * time.Second) // nothing is written meanwhile, so the follower has to report its clean by itself
				c.wantPage(leader, "/metrics", anyHold, false)
				c.wantPage(other, "/ui/", "holds back", false)
				c.wantPage(holder, "/metrics", `gregor_compaction_start_overs_total\{.*\} [1-9]`, false)
			})
		})
	}
}
