package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// librdkafka commits by the topic's name when it gives up the partitions of the deleted topic.
func TestAnOffsetOfADeletedTopicIsNotStoredForItsSuccessor(t *testing.T) {
	w := newWorld(t)
	w.img = namedTopic(t, "t", 2)
	const oldEpoch, newEpoch = 1, 2
	a := newClient("a", "t")
	wantStored := func(when string, leaderEpoch int32, offset, want int64) {
		t.Helper()
		req, commit, fetch := commitRequest("a", a.epoch, 0, offset), w.ticket(), w.ticket()
		req.Version, req.Topics[0].TopicID = 9, w.img.Topic("t").ID
		req.Topics[0].Partitions[0].LeaderEpoch = leaderEpoch
		w.apply(w.s.OffsetCommit(w.now, commit, req, Sender{}))
		w.apply(w.s.OffsetFetch(w.now, fetch, &kmsg.OffsetFetchRequestGroup{
			Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", Partitions: []int32{0}}},
		}, true))
		code := w.replies[commit].(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode
		if got := w.replies[fetch].(*kmsg.OffsetFetchResponseGroup).Topics[0].Partitions[0].Offset; code != 0 || got != want {
			t.Errorf("%s, the commit has the error %d, and the group's offset is %d, want %d", when, code, got, want)
		}
	}
	settle(w, a)
	wantStored("in the first topic", oldEpoch, 70, 70)
	w.img = imageAtEpoch(t, newEpoch)
	w.img.Revision = 3
	wantStored("before the next heartbeat", oldEpoch, 71, -1)
	w.advance(2 * time.Second)
	if err := a.heartbeat(w); err != nil {
		t.Fatal(err)
	}
	wantStored("during the revocation", -1, 71, -1)
	wantStored("with a record of the new topic", newEpoch, 3, 3)
	settle(w, a)
	wantStored("with the new assignment", -1, 5, 5)
}
