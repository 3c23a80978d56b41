package cluster

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// The group has an offset only in partition 0. Partition 1 has a record from before the group's start, 2 is empty, and 3 is added.
func TestLatestSkipsNoFirstRecordAtACutover(t *testing.T) {
	modes := []metadata.LinkGroups{metadata.GroupsByLog, metadata.GroupsByOffsets, metadata.GroupsNone}
	for _, groups := range testutil.Size(modes[:1], modes) {
		for _, removed := range []bool{false, true} {
			clustertest.RunCase(t, fmt.Sprint(groups, ", removed=", removed), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
				f := newFollowing(t, c)
				write := func(n *clustertest.Node, partition int32, value string) {
					producer := f.client(n, kgo.RecordPartitioner(kgo.ManualPartitioner()))
					f.must(producer.ProduceSync(f.ctx, &kgo.Record{Topic: "t", Partition: partition, Value: []byte(value)}).FirstErr())
				}
				f.source.CreateTopic("t", 3, -1)
				write(f.source, 0, "read")
				write(f.source, 1, "older than the group")
				f.commit(f.source, "g", "t", 1)
				f.add(follow.AddRequest{Groups: groups})
				f.reaches("t", 1)
				grown, err := f.admin(f.source).UpdatePartitions(f.ctx, 4, "t")
				f.must(err)
				f.must(grown.Error())
				write(f.source, 3, "added")
				f.mustSwitch()
				if removed {
					f.must(f.here.Follow().Remove(f.ctx, "old", false))
				}
				write(f.here, 2, "was empty")
				time.Sleep(15 * time.Second) // beyond the margin for clocks

				read := func(group string) (values []string) {
					member := f.client(f.here, kgo.ConsumerGroup(group), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())
					defer member.Close()
					ctx, cancel := context.WithTimeout(f.ctx, 10*time.Second)
					defer cancel()
					for ctx.Err() == nil {
						member.PollFetches(ctx).EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
					}
					return slices.Sorted(slices.Values(values))
				}
				if got, want := read("g"), []string{"added", "was empty"}; !slices.Equal(got, want) {
					t.Errorf("the group reads %q, want %q", got, want)
				}
				f.commit(f.here, "later", "t", 1)
				if got := read("later"); len(got) > 0 {
					t.Errorf("a group that began after the cutover reads %q", got)
				}
			})
		}
	}
}

// The group has an offset only in partition 0. Partition 1 is empty, and 2 is added while the group is stopped.
func TestLatestSkipsNoFirstRecordOfAMirrorTopicAfterItsMove(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		write := func(partition int32, value string) {
			producer := f.client(f.source, kgo.RecordPartitioner(kgo.ManualPartitioner()))
			f.must(producer.ProduceSync(f.ctx, &kgo.Record{Topic: "t", Partition: partition, Value: []byte(value)}).FirstErr())
		}
		start := func() *application {
			return &application{t: t, Client: f.client(f.here,
				kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtEnd()), kgo.DisableAutoCommit())}
		}
		f.source.CreateTopic("t", 2, -1)
		write(0, "first")
		f.commit(f.source, "g", "t", 0)
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		f.reaches("t", 1)
		f.mustMove("g", toGregor)
		member := start()
		member.wantValues(time.Minute, "first")
		member.commit()
		member.Close()

		grown, err := f.admin(f.source).UpdatePartitions(f.ctx, 3, "t")
		f.must(err)
		f.must(grown.Error())
		write(1, "was empty")
		write(2, "added")
		time.Sleep(time.Minute) // simulated time, in which the link adds the partition
		start().wantValues(time.Minute, "added", "was empty")
	})
}
