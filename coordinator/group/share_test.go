package group

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/group/assignor"
	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestShareRecordsAreKafkas compares with the bytes that Apache Kafka 4.4.0's own classes write.
func TestShareRecordsAreKafkas(t *testing.T) {
	id := assignor.TopicID{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16}
	rack, a := "r", assignor.Assignment{id: {0, 2}}
	m := &shareMember{id: "m", rackID: &rack, client: Client{"c", "/h"}, topics: []string{"a", "b"}, epoch: 3, previousEpoch: 2, assigned: a}
	s := NewShard(testConfig(), nil, nil, nil)
	for _, c := range []struct{ got, want string }{
		{fmt.Sprintf("%x", shareMemberRecord("g", m)), "{000a00016700016d 000002720263032f68030261026200}"},
		{fmt.Sprintf("%x", shareGroupRecord("g", 3, 4)), "{000b000167 000000000003000000000000000400}"},
		{fmt.Sprintf("%x", shareTargetEpochRecord("g", 3, 5)), "{000c000167 0000000000030100080000000000000005}"},
		{fmt.Sprintf("%x", shareTargetRecord("g", "m", a)), "{000d00016700016d 0000020102030405060708090a0b0c0d0e0f100300000000000000020000}"},
		{fmt.Sprintf("%x", shareCurrentRecord("g", m)), "{000e00016700016d 0000000000030000000200020102030405060708090a0b0c0d0e0f100300000000000000020000}"},
		{
			fmt.Sprintf("%x", sharePartitionsRecord("g", sharePartitions{
				making:   map[assignor.TopicID]topicPartitions{id: {"a", []int32{1}}},
				made:     map[assignor.TopicID]topicPartitions{id: {"a", []int32{0, 2}}},
				deleting: map[assignor.TopicID]string{id: "b"},
			})),
			"{000f000167 0000020102030405060708090a0b0c0d0e0f100261020000000100020102030405060708090a0b0c0d0e0f10026103000000000000000200020102030405060708090a0b0c0d0e0f1002620000}",
		},
	} {
		if c.got != c.want {
			t.Errorf("gregor %s\nKafka  %s", c.got, c.want)
		}
	}
	if s.share("g") != nil {
		t.Error("there is a group before its records")
	}
}

// shareBeat sends a heartbeat. The share coordinator makes the states that are asked for unless
// it is away; then the member asks again, as the broker's handler does for it.
func (w *world) shareBeat(member string, epoch int32, away bool, topics ...string) *ShareHeartbeat {
	w.t.Helper()
	send := func(epoch int32, topics []string) *ShareHeartbeat {
		req := kmsg.NewPtrShareGroupHeartbeatRequest()
		req.Version, req.GroupID, req.MemberID, req.MemberEpoch, req.SubscribedTopicNames = 1, "g", member, epoch, topics
		t := w.ticket()
		w.apply(w.s.ShareGroupHeartbeat(w.now, t, req, Sender{Client: Client{ID: "c"}}))
		return w.replies[t].(*ShareHeartbeat)
	}
	first := send(epoch, topics)
	if len(first.Make) == 0 || away {
		return first
	}
	w.apply(w.s.ShareStateMade(w.now, w.ticket(), "g", first.Make))
	return send(first.MemberEpoch, topics)
}

func has(r *ShareHeartbeat) int {
	n := 0
	if r.Assignment != nil {
		for _, t := range r.Assignment.TopicPartitions {
			n += len(t.Partitions)
		}
	}
	return n
}

// TestShareGroupBeginsAtOnce: the first answer has the partitions, and nobody waits for the
// assignment interval or a heartbeat.
func TestShareGroupBeginsAtOnce(t *testing.T) {
	w := newWorld(t)
	w.img = testTopics(t, 1, map[string]int{"t": 3})
	a := w.shareBeat("a", 0, false, "t")
	if a.ErrorCode != 0 || has(a) != 3 || a.MemberEpoch <= 0 {
		t.Fatalf("%+v has %d partitions", a.ShareGroupHeartbeatResponse, has(a))
	}
	// The second comes within the assignment interval: it is told to ask soon.
	b := w.shareBeat("b", 0, false, "t")
	if b.HeartbeatIntervalMillis > 1000 || has(b) != 0 {
		t.Errorf("%+v", b.ShareGroupHeartbeatResponse)
	}
	w.advance(time.Duration(b.HeartbeatIntervalMillis) * time.Millisecond)
	if b = w.shareBeat("b", b.MemberEpoch, false); has(b) != 1 || b.HeartbeatIntervalMillis != 5000 {
		t.Errorf("%+v has %d partitions", b.ShareGroupHeartbeatResponse, has(b))
	}
	if a = w.shareBeat("a", a.MemberEpoch, false); has(a) != 2 {
		t.Errorf("%+v has %d partitions", a.ShareGroupHeartbeatResponse, has(a))
	}
}

// TestShareStateFollowsTopics: only what the share coordinator has is assigned, partitions that a
// topic gains begin with their first record, and deleted topics are forgotten.
func TestShareStateFollowsTopics(t *testing.T) {
	w := newWorld(t)
	w.img = testTopics(t, 1, map[string]int{"t": 2})
	a := w.shareBeat("a", 0, true, "t")
	if has(a) != 0 || len(a.Make) != 2 || a.Make[0].Start != -1 {
		t.Fatalf("%+v, to make %v", a.ShareGroupHeartbeatResponse, a.Make)
	}
	if a = w.shareBeat("a", a.MemberEpoch, false); has(a) != 2 {
		t.Fatalf("%+v", a.ShareGroupHeartbeatResponse)
	}
	w.img = testTopics(t, 2, map[string]int{"t": 3})
	grown := w.shareBeat("a", a.MemberEpoch, true)
	if len(grown.Make) != 1 || grown.Make[0].Partition != 2 || grown.Make[0].Start != 0 {
		t.Errorf("to make %v", grown.Make)
	}
	w.img = testTopics(t, 3, map[string]int{"u": 1})
	w.apply(w.s.ForgetShareTopics(w.now, w.ticket(), []metadata.ID{testID("t")}))
	if p := w.s.share("g").partitions; len(p.made)+len(p.making) != 0 {
		t.Errorf("still known: %+v", p)
	}
}

func TestShareMembersAreFenced(t *testing.T) {
	w := newWorld(t)
	w.img = testTopics(t, 1, map[string]int{"t": 1})
	refused := func(what string, r *ShareHeartbeat, want *kerr.Error) {
		t.Helper()
		if r.ErrorCode != want.Code {
			t.Errorf("%s: %v, not %v", what, kerr.ErrorForCode(r.ErrorCode), want)
		}
	}
	refused("no group", w.shareBeat("a", 3, false), kerr.GroupIDNotFound)
	refused("no topics", w.shareBeat("a", 0, false), kerr.InvalidRequest)
	a := w.shareBeat("a", 0, false, "t")
	refused("unknown member", w.shareBeat("b", 1, false), kerr.UnknownMemberID)
	refused("later epoch", w.shareBeat("a", a.MemberEpoch+1, false), kerr.FencedMemberEpoch)
	if r := w.shareBeat("a", a.MemberEpoch-1, false); r.ErrorCode != 0 {
		t.Errorf("the answer before may be lost: %v", kerr.ErrorForCode(r.ErrorCode))
	}
	w.cfg.Share.MaxSize = 1
	refused("full", w.shareBeat("b", 0, false, "t"), kerr.GroupMaxSizeReached)
	w.advance(46 * time.Second)
	refused("silent for a session", w.shareBeat("a", a.MemberEpoch, false), kerr.UnknownMemberID)
	w.advance(30 * 24 * time.Hour)
	if w.s.share("g") == nil {
		t.Error("the empty group is gone, and with it what it has done")
	}
	// A member of another protocol stays out.
	if err := w.commit("", -1, 5); !errors.Is(err, kerr.GroupIDNotFound) {
		t.Errorf("commit: %v", err)
	}
}

// TestShareOffsetsAreReset: only without members, and under an epoch that fences old leaders.
func TestShareOffsetsAreReset(t *testing.T) {
	w := newWorld(t)
	w.img = testTopics(t, 1, map[string]int{"t": 2})
	a := w.shareBeat("a", 0, false, "t")
	to := []ShareState{{Topic: testID("t"), Partition: 0, Start: 7}}
	tk := w.ticket()
	if r := w.s.AlterShareOffsets(w.now, tk, "g", to); !errors.Is(r.Replies[0].Err, kerr.NonEmptyGroup) {
		t.Errorf("with members: %+v", r)
	}
	before := w.s.share("g").epoch
	w.shareBeat(*a.MemberID, -1, false)
	tk = w.ticket()
	w.apply(w.s.AlterShareOffsets(w.now, tk, "g", to))
	if epoch := w.replies[tk].(int32); epoch <= before {
		t.Errorf("epoch %d after %d", epoch, before)
	}
	tk = w.ticket()
	w.apply(w.s.DeleteShareState(w.now, tk, "g", nil))
	if states := w.replies[tk].([]ShareState); len(states) != 2 {
		t.Errorf("to delete %v", states)
	}
	w.load() // in the middle
	tk = w.ticket()
	w.apply(w.s.DeleteShareState(w.now, tk, "g", nil))
	if states := w.replies[tk].([]ShareState); len(states) != 2 {
		t.Errorf("to delete after a fail-over %v", states)
	}
	w.apply(w.s.ShareStateDeleted(w.now, w.ticket(), "g", []metadata.ID{testID("t")}))
	tk = w.ticket()
	w.apply(w.s.DeleteGroup(w.now, tk, "g"))
	if w.s.groups["g"] != nil {
		t.Error("the group is still there")
	}
	w.load()
	if w.s.groups["g"] != nil {
		t.Error("the group comes back")
	}
}

// TestShareGroupSurvivesItsCoordinator: what a new coordinator reads is what the old one had.
func TestShareGroupSurvivesItsCoordinator(t *testing.T) {
	for seed := range testutil.Size[uint64](8, 30) {
		r := rand.New(rand.NewPCG(seed, 0))
		w := newWorld(t)
		epochs := map[string]int32{}
		for i := range 60 {
			if i%7 == 0 {
				w.img = testTopics(t, int64(i+1), map[string]int{"t": 1 + i/7, "u": 2})
			}
			m := string(rune('a' + r.IntN(5)))
			switch e := epochs[m]; {
			case e == 0:
				epochs[m] = w.shareBeat(m, 0, r.IntN(3) == 0, []string{"t", "u"}[r.IntN(2):]...).MemberEpoch
			case r.IntN(6) == 0:
				w.shareBeat(m, -1, false)
				epochs[m] = 0
			default:
				got := w.shareBeat(m, e, r.IntN(3) == 0)
				if got.ErrorCode != 0 {
					t.Fatalf("seed %d: %v", seed, kerr.ErrorForCode(got.ErrorCode))
				}
				epochs[m] = got.MemberEpoch
			}
			w.now = w.now.Add(time.Duration(r.IntN(900)) * time.Millisecond)
			if r.IntN(8) > 0 {
				continue
			}
			w.s.share("g").checked = 0
			before := w.dump()
			w.load()
			if after := w.dump(); after != before {
				t.Fatalf("seed %d, step %d:\n%s\nbecame\n%s", seed, i, before, after)
			}
		}
	}
}

// TestPaceOfShareGroups: their members heartbeat as often as those of other small groups,
// unless the group says how often.
func TestPaceOfShareGroups(t *testing.T) {
	w := newWorld(t)
	w.img = testTopics(t, 2, map[string]int{"a": 2})
	epoch := w.shareBeat("m", 0, false, "a").MemberEpoch
	for _, c := range []struct {
		pace *runtime.Pace
		want time.Duration
	}{{nil, 5 * time.Second}, {&runtime.Pace{}, runtime.QuickBeat}} {
		w.cfg.Share.Pace = c.pace
		w.advance(2 * time.Second) // no assignment waits
		r := w.shareBeat("m", epoch, false)
		if epoch = r.MemberEpoch; r.ErrorCode != 0 || r.HeartbeatIntervalMillis != int32(c.want.Milliseconds()) {
			t.Errorf("%+v, want %v", r.ShareGroupHeartbeatResponse, c.want)
		}
	}
}

// Tools that watch the lag of all groups ask for the offsets of share groups, too.
func TestShareGroupHasNoOffsets(t *testing.T) {
	w := newWorld(t)
	w.img = testTopics(t, 1, map[string]int{"t": 1})
	w.shareBeat("a", 0, false, "t")
	if topics := w.fetchAll(); len(topics) != 0 {
		t.Errorf("offsets of %v", topics)
	}
	if off, err := w.fetch(true); off != -1 || err != nil {
		t.Errorf("offset %d, %v", off, err)
	}
}
