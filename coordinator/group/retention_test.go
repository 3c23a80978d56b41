package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// Offsets stay for their retention time after the last member left, also those of partitions
// to which nothing was written for longer.
func TestOffsetsOutliveTheLastMember(t *testing.T) {
	const week = 7 * 24 * time.Hour
	check := func(t *testing.T, w *world, epoch func() int32, beat, leave func()) {
		beat()
		if err := w.commit("a", epoch(), 1000); err != nil {
			t.Fatal(err)
		}
		for end := w.now.Add(week + 24*time.Hour); w.now.Before(end); w.advance(40 * time.Second) {
			beat()
		}
		leave()
		w.advance(time.Hour)
		w.load() // another coordinator knows it, too
		w.advance(week - 2*time.Hour)
		if off, _ := w.fetch(false); off != 1000 {
			t.Errorf("the offset is %d before its time", off)
		}
		w.advance(2 * time.Hour)
		if off, _ := w.fetch(false); off != -1 {
			t.Errorf("the offset is %d after its time", off)
		}
	}
	t.Run("consumer", func(t *testing.T) {
		w := newWorld(t)
		w.img = testTopics(t, 1, map[string]int{"t": 1})
		a := newClient("a", "t")
		check(t, w, func() int32 { return a.epoch }, func() {
			if err := a.heartbeat(w); err != nil {
				t.Fatal(err)
			}
		}, func() { (&modernConsumer{client: a}).leave(w) })
	})
	t.Run("streams", func(t *testing.T) {
		testutil.OnlyInFull(t, "a second kind of member sends heartbeats for eight days")
		w := newWorld(t)
		w.img = testTopics(t, 1, map[string]int{"t": 1})
		a := newThread("a", "p")
		check(t, w, func() int32 { return a.epoch }, func() { a.mustBeat(w) }, func() {
			leave := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			leave.MemberID, leave.MemberEpoch = "a", epochLeave
			w.streamsBeat(leave)
		})
	})
}

// A link that follows by offsets writes an offset once, however long its members at the source keep it alive.
func TestCopiedOffsetsStayForTheirRetentionAfterTheSwitch(t *testing.T) {
	const week = 7 * 24 * time.Hour
	w := newWorld(t)
	if err := w.commit("", -1, 1000); err != nil {
		t.Fatal(err)
	}
	link := func(state metadata.LinkState, ownMs int64) {
		value := fmt.Appendf(nil, `{"v":1,"name":"old","groups":"offsets","state":%q,"switch":{"ownMs":%d}}`, state, ownMs)
		img, err := metadata.FromKVs([]metadata.KV{{Key: "follow/old", Value: value, ModRevision: 1}}, 1)
		if err != nil {
			t.Fatal(err)
		}
		w.img = img
	}
	link(metadata.LinkShadow, 0)
	w.advance(2 * week)
	link(metadata.LinkOwn, w.now.UnixMilli())
	w.advance(week - time.Hour)
	if off, _ := w.fetch(false); off != 1000 {
		t.Errorf("the offset is %d before its time", off)
	}
	w.advance(2 * time.Hour)
	if off, _ := w.fetch(false); off != -1 {
		t.Errorf("the offset is %d after its time", off)
	}
}
