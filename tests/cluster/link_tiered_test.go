package cluster

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func withOwnBucket(t *testing.T, c *clustertest.Cluster, name string, store remote.Store, lines ...string) *clustertest.Node {
	url, withdraw := remote.Publish(strings.ToLower(strings.ReplaceAll(t.Name(), "/", "-"))+name, store)
	t.Cleanup(withdraw)
	return inMemory(t, c, append(lines, "remote.storage.url="+url, "log.retention.check.interval.ms=1000", "remote.log.manager.task.interval.ms=1000")...)
}

// withTieredMirror follows the topic "t". The source has its two records on disk, and the mirror topic has them only in the bucket.
func withTieredMirror(t *testing.T, c *clustertest.Cluster, bucket remote.Store) *following {
	f := &following{cluster: c, t: t, source: withOwnBucket(t, c, "source", remote.NewMemory()), here: withOwnBucket(t, c, "here", bucket, "log.local.retention.ms=1000")}
	var cancel context.CancelFunc
	f.ctx, cancel = context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	f.source.CreateTopic("t", 1, -1, "remote.storage.enable=true")
	f.source.Produce("t", "a", "b")
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	f.reaches("t", 2)
	p, err := f.here.Partitions.Partition("t", 0)
	f.must(err)
	f.until("tiered", func(*follow.Status) bool { return p.Snapshot().LocalStart == 2 })
	return f
}

func TestMirrorStaysTieredWhileTheSourceHasItsRecords(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := withTieredMirror(t, c, remote.NewMemory())
		off := []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("false")}, {Name: "remote.log.delete.on.disable", Value: new("true")}}
		_, err := f.admin(f.source).AlterTopicConfigs(f.ctx, off, "t")
		f.must(err)
		f.troubled("t", "stays tiered")
		f.source.Produce("t", "c")
		time.Sleep(20 * time.Second) // no event shows that the tiered records stay
		f.here.WantValues("t", "a", "b", "c")

		_, err = f.admin(f.source).AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "remote.log.delete.on.disable"}}, "t")
		f.must(err)
		_, err = f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
		f.must(err)
		f.until("no longer tiered", func(*follow.Status) bool {
			img := f.here.Image()
			return !img.Tier(img.Topic("t").ID, 0).IsTiered()
		})
		f.mustSwitch()
		f.here.WantValues("t", "c")
	})
}

func TestNoCutoverWithLostObjects(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		bucket := remote.NewMemory()
		f := withTieredMirror(t, c, bucket)
		for o, err := range remote.All(f.ctx, bucket, object.Topics(f.here.Image().ClusterID), "") {
			f.must(err)
			f.must(bucket.Delete(f.ctx, o.Name))
		}
		f.client(f.here, kgo.ConsumeTopics("t")) // meets the loss
		f.troubled("t", "may have lost")
		f.switchExpires("may have lost")
	})
}

func TestTieredMirrorBecomesCompacted(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, cluster *clustertest.Cluster) {
		f := withTieredMirror(t, cluster, remote.NewMemory())
		f.must(f.configure(f.source, "t", "remote.storage.enable=false", "remote.log.delete.on.disable=true"))
		f.must(f.configure(f.source, "t", "cleanup.policy=compact,delete"))
		f.switchExpires("not compacted")
		if c := f.here.Image().Topic("t").Configs; c["retention.ms"] != "-1" {
			t.Fatalf("a failover would delete keys: %v", c)
		}
		f.deleteAtSource("t", 2)
		f.mustSwitch()
		if c := f.here.Image().Topic("t").Configs; c["cleanup.policy"] != "compact,delete" || c["retention.ms"] != "" {
			t.Fatal(c)
		}
	})
}
