package cluster

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/doctor/diagnosis"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestTopicsAreCreatedAtTheSourceWhileTheLinkForwards(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.add(follow.AddRequest{Topics: "shop-.*|here-.*|_schemas", Forward: true, AcceptedRisks: openRisks})
		for _, topic := range []string{"shop-refunds", metadata.SchemasTopic} {
			created, err := f.admin(f.here).CreateTopic(f.ctx, 1, 1, nil, topic)
			if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(created.ErrMessage, "source cluster at "+f.source.Addr("")) {
				t.Errorf("%s: %v, %q", topic, err, created.ErrMessage)
			}
		}
		f.here.CreateTopic("not-followed", 1, 1)
		f.here.CreateTopic("here-trial", 1, 1)
		f.source.CreateTopic("shop-refunds", 1, 1)
		f.reaches("shop-refunds", 0)
		if _, err := f.admin(f.here).CreateTopic(f.ctx, 1, 1, nil, "shop-refunds"); !errors.Is(err, kerr.TopicAlreadyExists) {
			t.Errorf("an application that creates its topic at each start gets %v", err)
		}
		f.mustSwitch()
		f.here.CreateTopic("shop-returns", 1, 1)
	})
}

// The client gets no fatal error, because the source may just have created the topic.
func TestDoctorSaysWhyATopicIsNotCreatedAutomatically(t *testing.T) {
	testutil.OnlyInFull(t, "waits for the doctor's findings about a link")
	clustertest.Run(t, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.here = c.Node(1)
		f.add(follow.AddRequest{Topics: "shop-.*", Forward: true, AcceptedRisks: openRisks})
		producer, written := f.client(f.here, kgo.AllowAutoTopicCreation(), kgo.UnknownTopicRetries(-1)), make(chan error, 1)
		producer.Produce(f.ctx, &kgo.Record{Topic: "shop-refunds"}, func(_ *kgo.Record, err error) { written <- err })
		producer.Produce(f.ctx, &kgo.Record{Topic: "audit"}, nil)
		findings := func() string {
			var report diagnosis.Report
			c.Get(1, diagnosis.ReportPath, &report)
			return fmt.Sprint(report.Problems)
		}
		c.Eventually("the findings", func() error {
			return clustertest.Contains(findings(), "shop-refunds", "Create it in the source cluster at "+f.source.Addr(""), "audit", "does not copy this topic")
		})
		f.source.CreateTopic("shop-refunds", 1, 1)
		if f.must(<-written); strings.Contains(findings(), "shop-refunds") {
			t.Errorf("the finding outlasts its cause: %s", findings())
		}
	})
}

func TestForwardingFollowsATopicThatIsCreatedAgain(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, when := range []string{"at once", "later", "while a broker is down"} {
		clustertest.RunCase(t, when, clustertest.Options{Nodes: 3, Settings: []string{"default.replication.factor=3"}}, func(t *testing.T, c *clustertest.Cluster) {
			f := newForwarding(t, c)
			f.source.CreateTopic("other", 1, 1)
			f.source.Produce("orders", "old")
			f.reaches("other", 0)
			f.reaches("orders", 1)
			if when == "while a broker is down" {
				c.Stop(3)
			}
			old := c.Image().Topic("orders").ID
			_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
			if f.must(err); when == "later" {
				f.troubled("orders", "gone at the source")
			}
			f.source.CreateTopic("orders", 1, 1)
			c.Await("the new mirror topic", func(img *metadata.Image) bool { return img.Topic("orders") != nil && img.Topic("orders").ID != old })
			if c.Produce("orders", "new"); when == "while a broker is down" {
				c.Start(3)
			}
			f.source.WantValues("orders", "new")
			f.here.WantValues("orders", "new")
			for _, id := range c.Running() {
				clustertest.Soon(t, "a stray log", func() bool {
					dirs, err := c.Disk(id).List(c.Config(id).List("log.dirs")[0])
					return err == nil && slices.ContainsFunc(dirs, func(dir vfs.Info) bool {
						return strings.HasPrefix(dir.Name, "orders-0.") && strings.HasSuffix(dir.Name, "-stray")
					})
				})
			}
			f.mustSwitch()
		})
	}
}

// createAgain replaces the topic orders at the source, and fills it before the link can look.
func (f *following) createAgain(values ...string) {
	f.t.Helper()
	old := f.here.Image().Topic("orders").ID
	_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
	f.must(err)
	f.source.CreateTopic("orders", 1, 1)
	f.source.Produce("orders", values...)
	f.cluster.Await("the new mirror topic", func(img *metadata.Image) bool { return img.Topic("orders") != nil && img.Topic("orders").ID != old })
}

// fetchAt reads orders by its name, as a consumer that has kept its position.
func (f *forwarding) fetchAt(offset int64) kmsg.FetchResponseTopicPartition {
	f.t.Helper()
	partition := kmsg.NewFetchRequestTopicPartition()
	partition.FetchOffset, partition.PartitionMaxBytes = offset, 1<<20
	req := kmsg.NewPtrFetchRequest()
	req.Version, req.Topics = 11, []kmsg.FetchRequestTopic{{Topic: "orders", Partitions: []kmsg.FetchRequestTopicPartition{partition}}}
	f.sendAs("billing", req)
	resp := &kmsg.FetchResponse{Version: req.Version}
	_, err := protocol.ReadResponse(readFrame(f.conn)[4:], resp)
	f.must(err)
	return resp.Topics[0].Partitions[0]
}

func TestMovedConsumerSkipsNothingOfATopicThatIsCreatedAgain(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for name, play := range map[string]func(*forwarding){
		"a running consumer is out of range, and either reset leads to the first record": func(f *forwarding) {
			f.createAgain("x", "y", "z")
			time.Sleep(2 * time.Second) // the consumer refreshes its metadata
			if got := f.fetchAt(2); got.ErrorCode != kerr.OffsetOutOfRange.Code || f.offsets("orders").HighWatermark != 0 {
				f.t.Errorf("the old position gets %v, and the log ends at %d", kerr.ErrorForCode(got.ErrorCode), f.offsets("orders").HighWatermark)
			}
			f.here.WantValues("orders", "x", "y", "z")
		},
		"a consumer that comes later does not wait for its old position": func(f *forwarding) {
			f.createAgain("x")
			f.reaches("orders", 1)
			time.Sleep(time.Minute) // an idle partition hears nothing of its own from the source
			if got := f.fetchAt(2); got.ErrorCode != kerr.OffsetOutOfRange.Code {
				f.t.Errorf("the old position gets %v", kerr.ErrorForCode(got.ErrorCode))
			}
		},
		"a consumer still waits for a mirror that is behind": func(f *forwarding) {
			f.createAgain("x")
			f.reaches("orders", 1)
			f.setPaused(true)
			f.source.Produce("orders", "y")
			time.Sleep(5 * time.Second) // simulated time, in which the paused mirror stays behind
			if got := f.fetchAt(2); got.ErrorCode != 0 {
				f.t.Errorf("a position of the new topic gets %v", kerr.ErrorForCode(got.ErrorCode))
			}
		},
		"a position stays in a topic that starts above 0": func(f *forwarding) {
			f.setPaused(true)
			_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
			f.must(err)
			f.source.CreateTopic("orders", 1, 1)
			f.source.Produce("orders", "a", "b", "c")
			_, err = f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}})
			f.must(err)
			f.resume()
			f.cluster.Await("the new mirror topic", func(img *metadata.Image) bool { return img.TopicByID(f.source.Image().Topic("orders").ID) != nil })
			time.Sleep(2 * time.Second) // simulated time, less than a replaced mirror stays empty
			if got := f.fetchAt(2); got.ErrorCode != 0 || len(got.RecordBatches) == 0 {
				f.t.Errorf("the position gets %v and %d bytes", kerr.ErrorForCode(got.ErrorCode), len(got.RecordBatches))
			}
		},
		"a moved producer waits instead of failing": func(f *forwarding) {
			f.createAgain("x")
			time.Sleep(2 * time.Second) // simulated time: the batch arrives while the mirror stays empty
			f.send(sequencedBatch(-1, "y"))
			f.wantOffsets(1)
		},
		"a stopped group keeps no offset of the old topic": func(f *forwarding) {
			f.commit(f.source, "billing", "orders", 2)
			f.mustMove("billing", toGregor)
			f.createAgain("x", "y", "z")
			f.wantFirstOffset("orders", -1)
		},
		"a member that asks for its offset begins at 0": func(f *forwarding) {
			f.commit(f.source, "billing", "orders", 0)
			f.mustMove("billing", toGregor)
			f.billingReads(f.here, "a")
			f.createAgain("x", "y", "z")
			f.wantFirstOffset("orders", 0)
		},
		"a member also begins at 0 in a new topic for which it waits, whatever its timestamps": func(f *forwarding) {
			f.billingAwaitsRefunds()
			f.createRefunds(48 * time.Hour)
			f.reaches("refunds", 1)
			f.wantFirstOffset("refunds", 0)
		},
	} {
		clustertest.RunCase(t, name, clustertest.Options{Nodes: 1}, func(t *testing.T, c *clustertest.Cluster) {
			f := newForwarding(t, c)
			f.source.CreateTopic("other", 1, 1)
			f.source.Produce("orders", "a", "b")
			f.reaches("other", 0)
			f.reaches("orders", 2)
			play(f)
		})
	}
}

func TestPositionStaysInATopicThatIsUndeleted(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := &forwarding{following: newFollowing(t, c)}
		f.source = withOwnBucket(t, c, "source", remote.NewMemory(), "remote.backup.enable=true", "http.address=127.0.0.1:9644")
		f.source.CreateTopic("other", 1, 1)
		f.source.CreateTopic("orders", 1, 1)
		f.source.Produce("orders", "a", "b")
		f.add(follow.AddRequest{Forward: true, AcceptedRisks: openRisks})
		f.reaches("orders", 2)
		f.commit(f.source, "billing", "orders", 0)
		f.mustMove("billing", toGregor)
		f.billingReads(f.here, "a").Close()
		f.postToSource("/tier/backup", "{}")
		old := f.source.Image().Topic("orders").ID
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.postToSource("/tier/undelete", `{"topic":"orders"}`)
		f.here.Await("the new mirror topic", func(img *metadata.Image) bool { return img.Topic("orders") != nil && img.Topic("orders").ID != old })
		time.Sleep(2 * time.Second) // the consumer refreshes its metadata
		f.conn = c.Dial(f.here.Addr(""))
		if got := f.fetchAt(1); got.ErrorCode != 0 || len(got.RecordBatches) == 0 {
			t.Errorf("the position gets %v and %d bytes", kerr.ErrorForCode(got.ErrorCode), len(got.RecordBatches))
		}
		f.wantFirstOffset("orders", 1)
	})
}

func TestMovedConsumerReplaysNoOldTopicThatWasHidden(t *testing.T) {
	for age, want := range quickCases(map[time.Duration]int64{0: 0, 48 * time.Hour: -1}, 48*time.Hour) {
		clustertest.RunCase(t, age.String(), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c, openByDefault...)
			f.source.CreateTopic("orders", 1, 1)
			f.source.Produce("orders", "a")
			f.createRefunds(age)
			f.addACLs(f.source, allowing("User:app", kadm.OpRead).Topics("refunds"))
			f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
			f.reaches("orders", 1)
			// A member that noticed the mirror topic before its first record would begin at 0, as in any empty partition.
			member := f.billingAwaitsRefunds(kgo.MetadataMinAge(time.Minute))
			f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpRead, kadm.OpDescribeConfigs).Topics("refunds"))
			f.reaches("refunds", 1)
			member.ForceMetadataRefresh()
			f.wantFirstOffset("refunds", want)
		})
	}
}

// createRefunds creates a topic at the source, with one record of the given age.
func (f *following) createRefunds(age time.Duration) {
	f.t.Helper()
	f.source.CreateTopic("refunds", 1, 1)
	f.must(f.client(f.source).ProduceSync(f.ctx, &kgo.Record{Topic: "refunds", Timestamp: time.Now().Add(-age)}).FirstErr())
}

// billingAwaitsRefunds moves a group, and starts a member that also subscribes to a topic without a mirror.
func (f *following) billingAwaitsRefunds(opts ...kgo.Opt) *kgo.Client {
	f.t.Helper()
	f.commit(f.source, "billing", "orders", 0)
	f.mustMove("billing", toGregor)
	member := f.client(f.here, append(opts, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders", "refunds"), kgo.DisableAutoCommit())...)
	f.must(member.PollRecords(f.ctx, 1).Err())
	return member
}

func (f *following) wantFirstOffset(topic string, want int64) {
	f.t.Helper()
	req := kmsg.NewPtrOffsetFetchRequest()
	req.Group, req.Topics = "billing", []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}}
	client := f.client(f.here)
	clustertest.Soon(f.t, "the first offset", func() bool {
		resp, err := req.RequestWith(f.ctx, client)
		return err == nil && len(resp.Topics) == 1 && resp.Topics[0].Partitions[0].ErrorCode == 0 && resp.Topics[0].Partitions[0].Offset == want
	})
}
