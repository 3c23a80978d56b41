package node

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
)

func withOwnBucket(t *testing.T, name string, store remote.Store, lines ...string) *Node {
	url, withdraw := remote.Publish(strings.ToLower(t.Name())+name, store)
	t.Cleanup(withdraw)
	return inMemory(t, append(lines, "remote.storage.url="+url, "log.retention.check.interval.ms=1000", "remote.log.manager.task.interval.ms=1000")...)
}

// withTieredMirror follows the topic "t". The source has its two records on disk, and the mirror topic has them only in the bucket.
func withTieredMirror(t *testing.T, bucket remote.Store) *following {
	f := &following{t: t, source: withOwnBucket(t, "source", remote.NewMemory()), here: withOwnBucket(t, "here", bucket, "log.local.retention.ms=1000")}
	var cancel context.CancelFunc
	f.ctx, cancel = context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(cancel)
	f.create(f.source, "t", map[string]*string{"remote.storage.enable": new("true")})
	f.write(f.source, "t", "a", "b")
	f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
	f.reaches("t", 2)
	p, err := f.here.partitions.Partition("t", 0)
	f.must(err)
	f.until("tiered", func(*follow.Status) bool { return p.Snapshot().LocalStart == 2 })
	return f
}

func TestMirrorStaysTieredWhileTheSourceHasItsRecords(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := withTieredMirror(t, remote.NewMemory())
		off := []kadm.AlterConfig{{Name: "remote.storage.enable", Value: new("false")}, {Name: "remote.log.delete.on.disable", Value: new("true")}}
		_, err := f.admin(f.source).AlterTopicConfigs(f.ctx, off, "t")
		f.must(err)
		f.troubled("t", "stays tiered")
		f.write(f.source, "t", "c")
		time.Sleep(20 * time.Second)
		f.reads("t", "a", "b", "c")

		_, err = f.admin(f.source).AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Op: kadm.DeleteConfig, Name: "remote.log.delete.on.disable"}}, "t")
		f.must(err)
		_, err = f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"t": {0: {Topic: "t", At: 2}}})
		f.must(err)
		f.until("no longer tiered", func(*follow.Status) bool {
			img := f.here.controller.Image()
			return !img.Tier(img.Topic("t").ID, 0).IsTiered()
		})
		f.mustSwitch()
		f.reads("t", "c")
	})
}

func TestNoCutoverWithLostObjects(t *testing.T) {
	simulated(t, func(t *testing.T) {
		bucket := remote.NewMemory()
		f := withTieredMirror(t, bucket)
		for o, err := range remote.All(f.ctx, bucket, object.Topics(f.here.controller.Image().ClusterID), "") {
			f.must(err)
			f.must(bucket.Delete(f.ctx, o.Name))
		}
		f.client(f.here, kgo.ConsumeTopics("t")) // meets the loss
		f.troubled("t", "may have lost")
		f.switchExpires("may have lost")
	})
}

func TestTieredMirrorBecomesCompacted(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := withTieredMirror(t, remote.NewMemory())
		f.must(f.configure(f.source, "t", "remote.storage.enable=false", "remote.log.delete.on.disable=true"))
		f.must(f.configure(f.source, "t", "cleanup.policy=compact,delete"))
		f.switchExpires("not compacted")
		if c := f.here.controller.Image().Topic("t").Configs; c["retention.ms"] != "-1" {
			t.Fatalf("a failover would delete keys: %v", c)
		}
		f.deleteAtSource("t", 2)
		f.mustSwitch()
		if c := f.here.controller.Image().Topic("t").Configs; c["cleanup.policy"] != "compact,delete" || c["retention.ms"] != "" {
			t.Fatal(c)
		}
	})
}
