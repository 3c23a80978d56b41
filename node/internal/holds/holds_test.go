package holds_test

import (
	"fmt"
	"io"
	"net/http"
	"path"
	"regexp"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/internal/tests/clustertest"
	"github.com/gregor-broker/gregor/metadata"
)

// cluster has a compacted topic with three replicas.
type cluster struct {
	*clustertest.Cluster
	t      *testing.T
	client *kgo.Client
}

func newCluster(t *testing.T) *cluster {
	t.Helper()
	c := &cluster{Cluster: clustertest.New(t, clustertest.Options{Nodes: 3, Settings: []string{
		"log.cleaner.backoff.ms=1000", "balancer.mode=off",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS", // opens the console
	}}), t: t}
	c.client = c.Client(kgo.DefaultProduceTopic("t"), kgo.ProducerBatchCompression(kgo.NoCompression()))
	configs := map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("100"), "delete.retention.ms": new("100"), "min.cleanable.dirty.ratio": new("0.01"),
	}
	if _, err := kadm.NewClient(c.client).CreateTopic(t.Context(), 1, 3, configs, "t"); err != nil {
		t.Fatal(err)
	}
	return c
}

// compact has the running cleaners go over the topic several times.
func (c *cluster) compact() {
	c.t.Helper()
	for range 6 {
		if err := c.client.ProduceSync(c.t.Context(), kgo.KeyStringRecord("key", "value")).FirstErr(); err != nil {
			c.t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
	}
}

func (c *cluster) roles() (leader, follower, other int32) {
	p := c.Image().Topic("t").Partitions[0]
	return p.Leader, p.Leader%3 + 1, (p.Leader+1)%3 + 1
}

func (c *cluster) wantPage(id int32, path, pattern string, matches bool) {
	c.t.Helper()
	req, err := http.NewRequestWithContext(c.t.Context(), http.MethodGet, "http://"+c.Node(id).HTTPAddr()+path, http.NoBody)
	if err != nil {
		c.t.Fatal(err)
	}
	resp, err := c.LocalHTTP(id).Do(req)
	if err != nil {
		c.t.Fatal(err)
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK || regexp.MustCompile(pattern).Match(page) != matches {
		c.t.Errorf("%s of broker %d: %s, %v; matches %q: %v\n%s", path, id, resp.Status, err, pattern, !matches, page)
	}
}

func TestHoldIsReportedUntilTheReplicaHasCompacted(t *testing.T) {
	for name, test := range map[string]struct {
		disable func(c *cluster, id int32)
		advice  string
	}{
		"down": {func(c *cluster, id int32) { c.Stop(id) }, "reassign its replicas"},
		"cleaner disabled": {func(c *cluster, id int32) {
			c.Stop(id)
			c.Start(id, "log.cleaner.enable=false")
		}, "its log cleaner"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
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

func TestFeatureTakesEffectOnAQuietCluster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.compact()
		for _, update := range []struct {
			level  int16
			change metadata.FeatureChange
		}{{0, metadata.FeatureSafeDowngrade}, {1, metadata.FeatureUpgrade}} {
			req := kmsg.NewPtrUpdateFeaturesRequest()
			req.FeatureUpdates = []kmsg.UpdateFeaturesRequestFeatureUpdate{
				{Feature: metadata.CompactionFeature, MaxVersionLevel: update.level, UpgradeType: int8(update.change)},
			}
			if resp, err := req.RequestWith(t.Context(), c.client); err != nil || resp.ErrorCode != 0 {
				t.Fatalf("%+v, %v", resp, err)
			}
			time.Sleep(3 * time.Second)
			for _, id := range c.Running() {
				if _, err := c.Disk(id).Stat(path.Join(clustertest.LogDir, "t-0", "gregor.compaction")); (err == nil) != (update.level == 1) {
					t.Errorf("level %d, the state of broker %d: %v", update.level, id, err)
				}
			}
		}
	})
}
