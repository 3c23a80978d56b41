package cluster

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Kafka leaves a share group's start offset at -1 until the group finishes a record. The group has skipped the earlier records.
func TestQueueWithoutAStartOffsetDoesNotStartOverAfterACutover(t *testing.T) {
	modes := []metadata.LinkGroups{metadata.GroupsByLog, metadata.GroupsByOffsets, metadata.GroupsNone}
	for _, groups := range testutil.Size(modes[:1], modes) {
		clustertest.RunCase(t, string(groups), clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
			f := newFollowing(t, c)
			f.source.CreateTopic("jobs", 1, -1)
			f.source.Produce("jobs", "old", "old")
			f.startShareGroup("queue", "jobs", -1)
			f.add(follow.AddRequest{Groups: groups})
			f.reaches("jobs", 2)
			time.Sleep(twoCopies)
			f.mustSwitch()

			worker := f.client(f.here, kgo.ShareGroup("queue"), kgo.ConsumeTopics("jobs"))
			clustertest.TrueWithin(t, time.Minute, "the group's start", func() bool { return f.shareStart("queue", "jobs") >= 0 })
			f.here.Produce("jobs", "new")
			fetches := worker.PollRecords(f.ctx, 1)
			f.must(fetches.Err())
			if got := string(fetches.Records()[0].Value); got != "new" {
				t.Errorf("the group begins with a record that is %s", got)
			}
		})
	}
}
