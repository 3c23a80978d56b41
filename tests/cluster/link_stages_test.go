package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// afterFirstStage has moved the topic a, and left b at the source. Each has three records, of which the group both has read one.
func afterFirstStage(t *testing.T, c *clustertest.Cluster) *following {
	f := newFollowing(t, c)
	for _, topic := range []string{"a", "b"} {
		f.source.CreateTopic(topic, 1, -1)
		f.source.Produce(topic, "x", "y", "z")
		f.commit(f.source, "readers-of-"+topic, topic, 1)
		f.commit(f.source, "both", topic, 1)
	}
	f.add(follow.AddRequest{Topics: "a"})
	f.mustSwitch()
	f.must(f.here.Follow().Remove(f.ctx, "old", false))
	return f
}

// inEachCutover runs a test with a planned cutover and with a failover.
func inEachCutover(t *testing.T, test func(*testing.T, *following, follow.SwitchRequest)) {
	for name, cutover := range map[string]follow.SwitchRequest{"exact": {Wait: true, PatienceMs: 5000}, "failover": {Now: true}} {
		clustertest.RunCase(t, name, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) { test(t, afterFirstStage(t, c), cutover) })
	}
}

// The group both has members here. The groups peeked and skipped have committed in the mirror topic.
func TestMigrationInStages(t *testing.T) {
	inEachCutover(t, func(t *testing.T, f *following, cutover follow.SwitchRequest) {
		member := f.client(f.here, kgo.ConsumerGroup("both"), kgo.ConsumeTopics("a"), kgo.DisableAutoCommit())
		f.must(member.CommitRecords(f.ctx, member.PollRecords(f.ctx, 1).Records()...))

		if survey := f.add(follow.AddRequest{Topics: "b"}); survey.Groups != metadata.GroupsNone {
			t.Fatalf("the second stage has --groups %s", survey.Groups)
		}
		f.reaches("b", 3)
		f.commit(f.here, "peeked", "b", 1)
		f.commit(f.source, "peeked", "b", 3)
		f.commit(f.here, "skipped", "b", 3)
		f.commit(f.source, "skipped", "b", 1)
		f.commit(f.here, "only-here", "b", 2)
		f.commit(f.source, "readers-of-b", "b", 2)
		want := map[[2]string]int64{
			{"readers-of-a", "a"}: 1, {"readers-of-b", "b"}: 2, {"both", "a"}: 2, {"both", "b"}: 1,
			{"peeked", "b"}: 3, {"skipped", "b"}: 1, {"only-here", "b"}: 2,
		}
		if cutover.Now {
			f.commit(f.source, "ahead", "b", 9)
			want[[2]string{"ahead", "b"}] = 3
		}
		time.Sleep(twoCopies)
		if cutover.Now {
			f.source.Stop()
		}
		result := f.switchOver(cutover)
		if !result.Switched || !mentions(result.Warnings, `"peeked" in b, "skipped" in b`) {
			t.Errorf("%+v", result)
		}
		for of, offset := range want {
			if got := f.committedAt(of[0], of[1]); got != offset {
				t.Errorf("%v is at %d, want %d", of, got, offset)
			}
		}
	})
}

// A consumer that has begun at the end of the mirror topic keeps that position in its memory, whether or not it has committed.
func TestCutoverWaitsForConsumersOfAMirrorTopic(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for _, commits := range []bool{false, true} {
		t.Run(fmt.Sprint("commits=", commits), func(t *testing.T) {
			inEachCutover(t, func(t *testing.T, f *following, cutover follow.SwitchRequest) {
				f.add(follow.AddRequest{Topics: "b"})
				f.reaches("b", 3)
				member := f.client(f.here, kgo.ConsumerGroup("both"), kgo.ConsumeRegex(), kgo.ConsumeTopics("^[ab]$"),
					kgo.ConsumeResetOffset(kgo.NewOffset().At(2)), kgo.DisableAutoCommit())
				var inB []*kgo.Record
				for len(inB) == 0 {
					fetches := member.PollFetches(f.ctx)
					f.must(fetches.Err())
					fetches.EachRecord(func(r *kgo.Record) {
						if r.Topic == "b" {
							inB = append(inB, r)
						}
					})
				}
				if commits {
					f.must(member.CommitRecords(f.ctx, inB...))
				}
				time.Sleep(twoCopies)
				if result := f.switchOver(cutover); result.Switched || !strings.Contains(result.Refusal, `"both" in b`) {
					t.Fatalf("%+v", result)
				}
				f.troubled("", `"both" in b`)
				member.Close()
				if result := f.switchOver(cutover); !result.Switched {
					t.Fatalf("%+v", result)
				}
				if at := f.committedAt("both", "b"); at != 1 {
					t.Errorf("the group is at %d, want 1", at)
				}
			})
		})
	}
}

func TestCutoverWaitsForAShareGroupThatHasBegunHere(t *testing.T) {
	testutil.OnlyInFull(t, "waits for a cutover's patience and for two copies of the offsets")
	inEachCutover(t, func(t *testing.T, f *following, cutover follow.SwitchRequest) {
		f.startShareGroup("queue", "b", 1)
		f.add(follow.AddRequest{Topics: "b"})
		f.reaches("b", 3)
		altered, err := (&kmsg.AlterShareGroupOffsetsRequest{GroupID: "queue", Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{
			Topic: "b", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: 3}},
		}}}).RequestWith(f.ctx, f.client(f.here))
		f.must(err)
		f.must(kerr.ErrorForCode(altered.ErrorCode))
		time.Sleep(twoCopies)
		if result := f.switchOver(cutover); result.Switched || !strings.Contains(result.Refusal, `"queue" in b`) {
			t.Fatalf("%+v", result)
		}
		deleted, err := (&kmsg.DeleteShareGroupOffsetsRequest{GroupID: "queue", Topics: []kmsg.DeleteShareGroupOffsetsRequestTopic{{Topic: "b"}}}).RequestWith(f.ctx, f.client(f.here))
		f.must(err)
		f.must(kerr.ErrorForCode(deleted.ErrorCode))
		if result := f.switchOver(cutover); !result.Switched {
			t.Fatalf("%+v", result)
		}
		if at := f.shareStart("queue", "b"); at != 1 {
			t.Errorf("the group starts at %d, want 1", at)
		}
	})
}

// Groups of a smoke test are no sign of an earlier stage.
func TestAddDoesNotGuessThatGroupsAreToStay(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.here.CreateTopic("smoke", 1, -1)
		f.commit(f.here, "smoke-test", "smoke", 0)
		_, err := f.here.Follow().Add(f.ctx, follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Topics: "orders"})
		for _, words := range []string{"smoke-test", "--groups none", "--replace-groups"} {
			if !strings.Contains(fmt.Sprint(err), words) {
				t.Errorf("the refusal lacks %q: %v", words, err)
			}
		}
	})
}
