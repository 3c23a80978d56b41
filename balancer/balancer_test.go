package balancer

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func TestNewBrokersFillAcrossAChangeOfController(t *testing.T) {
	inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
		w.create("t", 12)
		w.create(metadata.OffsetsTopic, 12)
		w.pass(moveTime)
		w.start(4)
		w.start(5)
		w.start(6)
		if w.pass(4*time.Minute) > 0 || !strings.Contains(w.expect("waiting 24 24 24 0 0 0").Waiting, "balancer.settle.ms") {
			t.Error("the balancer did not wait for the new brokers to stay")
		}
		copied := w.pass(90 * time.Second)
		if s := w.status(); s.State != balance.Moving || s.BytesDone == 0 || s.BytesDone+s.BytesLeft != 36*gib || s.SecondsLeft <= 0 || s.Brokers[3].MovesIn == 0 {
			t.Errorf("%+v", s)
		}
		w.elect(101)
		copied += w.pass(moveTime)
		w.expect("idle 12 12 12 12 12 12")
		if copied != 36*gib || w.mostMoves != fewMoves {
			t.Errorf("%d GiB were copied, up to %d at a time to one broker", copied/gib, w.mostMoves)
		}
	})
}

func TestOffMovesNothingButDrains(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 6)
		w.create("pinned", 2, 1, 2, 3)
		check, err := w.balancers[101].CheckDrain(t.Context(), []int32{1})
		if err != nil || check.Possible || check.Blocked != 8 || check.Obstacles[0].Kind != balance.TooFewBrokers {
			t.Errorf("%+v, %v", check, err)
		}
		if _, err := w.balancers[101].CheckDrain(t.Context(), []int32{9}); !errors.Is(err, kerr.ResourceNotFound) {
			t.Error(err)
		}
		w.start(4)
		w.stop(2)
		reports := w.reports
		if w.pass(48*time.Hour) > 0 || w.reports != reports {
			t.Errorf("a balancer that is off has copied, or asked %d times", w.reports-reports)
		}
		if p, err := w.balancers[101].Propose(t.Context()); err != nil || len(p.Moves) != 8 || p.Moves[0].Reason != balance.ForHealing || p.Bytes != 8*gib {
			t.Errorf("%+v, %v", p, err)
		}
		w.start(2)
		w.pass(time.Minute)
		if check, err := w.balancers[101].CheckDrain(t.Context(), []int32{1}); err != nil || !check.Possible || check.Bytes != 8*gib || check.SecondsLeft != 205 {
			t.Errorf("%+v, %v", check, err)
		}
		w.set(1, metadata.BrokerModeKey, "drain")
		w.pass(time.Hour)
		w.expect("idle 0 8 8 8")
		if !w.Image().Topic("pinned").Partitions[0].Pinned() || w.Image().Topic("t").Partitions[0].Pinned() {
			t.Error("the drain has changed pins")
		}
	})
}

func TestALostBrokerIsHealed(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 8, 1, 2, 3)
		w.pass(90 * time.Second) // between two surveys, so that the balancers notice the next change at once
		w.stop(1)
		if w.pass(29*time.Minute) > 0 || *w.expect("waiting 8 8 8 0").Brokers[0].HealsInSeconds != 60 {
			t.Errorf("%+v", w.status())
		}
		w.elect(101) // the new controller knows since when
		w.pass(6 * time.Minute)
		w.expect("idle 0 8 8 8")
		if p := w.Image().Topic("t").Partitions[0]; !slices.Equal(p.Vacated, []int32{1}) || p.MoveReason != "" || w.Image().Broker(1) == nil {
			t.Errorf("%+v", p)
		}
	})
}

// Without broker 2 the drain's move lacks min.insync.replicas, and can neither end nor be cancelled.
func TestABrokerThatIsLostDuringAMoveIsHealed(t *testing.T) {
	testutil.OnlyInFull(t, "a move stands for half a simulated hour, with reports every 2 s")
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2)
		w.set(1, metadata.BrokerModeKey, "drain")
		w.pass(10 * time.Second)
		w.expect("moving 1 1 1 0")
		w.stop(2)
		w.pass(2 * time.Hour)
		w.expect("idle 0 0 1 1")
	})
}

func TestALostLogDirectoryIsHealed(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 4, 1, 2, 3)
		w.change(func() {
			offline := metadata.Replicas{w.img.Topic("t").ID: {0, 2}}
			w.commit([]metadata.Change{metadata.Live(w.img, 2, metadata.Liveness{Incarnation: w.img.Broker(2).Incarnation, Ready: true, Serves: served, Offline: offline}, 0)})
		})
		if w.pass(29*time.Minute) > 0 {
			t.Error("healed too early")
		}
		w.pass(6 * time.Minute)
		w.expect("idle 4 2 4 2")
	})
}

func TestWhatIsNotHealed(t *testing.T) {
	wait := testutil.Size(healTime, 2*time.Hour)
	inWorld(t, 5, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("safe", 1, 1, 3, 4)
		w.create("unsafe", 1, 1, 2, 3)
		w.create("offline", 1, 1, 2)
		w.set(1, metadata.BrokerModeKey, "maintenance")
		w.stop(1)
		if w.pass(wait) > 0 {
			t.Error("a broker in maintenance was healed")
		}
		w.stop(2)
		w.set(1, metadata.BrokerModeKey, "normal")
		w.pass(wait)
		var got []string // "unsafe" has got one new replica, and with it min.insync.replicas
		for _, o := range w.expect("idle 2 2 2 1 1").Obstacles {
			got = append(got, o.Topic+" "+string(o.Kind))
		}
		if slices.Sort(got); !slices.Equal(got, []string{"offline no_leader", "offline no_leader", "safe outage", "unsafe outage"}) {
			t.Error(got)
		}
	})
}

func TestHealingEndsEarlyIfTheBrokerReturnsEarly(t *testing.T) {
	for after, want := range map[time.Duration]string{20 * time.Second: "idle 1 1 1 0", 80 * time.Second: "waiting 0 1 1 1"} {
		inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
			w.create("t", 1, 1, 2, 3)
			w.stop(1)
			w.pass(30*time.Minute + after) // of 103 s
			w.start(1)
			w.pass(4 * time.Minute)
			w.expect(want)
			w.pass(time.Hour) // a healed replica returns after balancer.settle.ms
			w.expect("idle 1 1 1 0")
		})
	}
}

func TestARollingRestartMovesNothing(t *testing.T) {
	inWorld(t, 6, balance.ModeFull, func(t *testing.T, w *world) {
		w.create("t", 24)
		w.pass(moveTime)
		before := w.Image().Topic("t")
		var copied int64
		for id := range int32(6) {
			w.stop(id + 1)
			copied += w.pass(20 * time.Minute)
			w.start(id + 1)
			w.elect(100 + id%2)
			copied += w.pass(10 * time.Minute)
		}
		if copied += w.pass(testutil.Size(healTime, 2*time.Hour)); copied > 0 {
			t.Errorf("%d bytes were copied", copied)
		}
		for n, p := range w.Image().Topic("t").Partitions {
			if !slices.Equal(p.Replicas, before.Partitions[n].Replicas) {
				t.Errorf("partition %d went from %v to %v", n, before.Partitions[n].Replicas, p.Replicas)
			}
		}
	})
}

func TestAnOperatorsAssignmentStandsForAWeek(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
		w.create("manual", 4, 1, 2, 3)
		w.create("t", 12)
		w.start(4)
		w.pass(5*time.Minute + 10*time.Second)
		moves := w.status().Moves
		cancelled, adopted := moves[0], moves[1]
		w.reassign("t", cancelled.Partition)
		w.reassign("t", adopted.Partition, adopted.To...)
		if p := w.Image().Topic("t").Partitions[adopted.Partition]; p.MoveReason != "" || !p.Reassigning() {
			t.Errorf("the move has not become the operator's: %+v", p)
		}
		w.pass(time.Hour)
		w.start(5)
		if w.pass(22*time.Hour) > 0 || !strings.Contains(w.status().Waiting, "somebody else") {
			t.Errorf("the balancer did not wait for a day: %+v", w.status())
		}
		w.plans, w.reports = 0, 0
		hours := testutil.Size(2, 7) * 24
		for id := range int32(2) {
			w.elect(101 - id)
			w.pass(time.Duration(hours) * time.Hour / 2)
		}
		if w.plans > hours+10 || w.reports > 5*(hours*61+400) {
			t.Errorf("%d plans and %d reports in %d hours", w.plans, w.reports, hours)
		}
		img := w.Image()
		if !sameBrokers(img.Topic("t").Partitions[cancelled.Partition].Replicas, cancelled.From) ||
			!slices.Equal(img.Topic("t").Partitions[adopted.Partition].Replicas, adopted.To) ||
			slices.ContainsFunc(img.Topic("manual").Partitions, func(p *metadata.Partition) bool { return !slices.Equal(p.Replicas, []int32{1, 2, 3}) }) {
			t.Error("an operator's assignment was changed")
		}
		if s := w.status(); s.State != balance.Idle || s.Brokers[4].Replicas < 9 {
			t.Errorf("the other partitions were not balanced: %+v", s)
		}
	})
}

func TestUnpinLetsATopicMove(t *testing.T) {
	inWorld(t, 4, balance.ModeFull, func(t *testing.T, w *world) {
		w.create("t", 8, 1, 2, 3)
		w.pass(time.Minute) // or the reassignment is not told from the creation
		w.reassign("t", 0, 3, 2, 1)
		w.pass(time.Hour)
		w.expect("waiting 8 8 8 0")
		if err := w.balancers[101].Unpin(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		w.pass(time.Hour)
		w.expect("idle 6 6 6 6")
	})
}

func TestCruiseControlIsLeftInCharge(t *testing.T) {
	inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
		w.create("__KafkaCruiseControlPartitionMetricSamples", 8)
		w.start(4)
		w.pass(2 * time.Hour)
		if s := w.expect("idle 8 8 8 0"); !strings.Contains(s.Waiting, "Cruise Control") {
			t.Error(s.Waiting)
		}
	})
}

func TestWhatCancelsADrain(t *testing.T) {
	for name, tc := range map[string]struct {
		stop, resume func(*world)
		state        string
	}{
		"pause": {
			func(w *world) { w.balancers[101].SetPaused(w.t.Context(), true) }, func(w *world) { w.balancers[101].SetPaused(w.t.Context(), false) }, "paused",
		},
		"log.deletion.paused": {func(w *world) { w.set(0, "log.deletion.paused", "true") }, func(w *world) { w.set(0, "log.deletion.paused", "false") }, "waiting"},
		"resume":              {func(w *world) { w.set(1, "broker.mode", "normal") }, func(w *world) { w.set(1, "broker.mode", "drain") }, "idle"},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
				w.create("t", 6, 1, 2, 3)
				w.create("theirs", 1, 2, 3)
				w.set(1, "broker.mode", "drain")
				w.pass(10 * time.Second)
				w.reassign("theirs", 0, 2, 4)
				w.expect("moving 6 7 7 5")
				tc.stop(w)
				w.pass(time.Second)
				w.expect(tc.state + " 6 7 7 1")
				w.pass(moveTime)
				w.expect(tc.state + " 6 7 6 1")
				tc.resume(w)
				w.pass(moveTime)
				w.expect("idle 0 7 6 7")
			})
		})
	}
}

func TestNothingMovesDuringACutover(t *testing.T) {
	inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 2, 1, 2, 3)
		link := func(state metadata.LinkState) {
			w.change(func() {
				w.commit([]metadata.Change{{Op: metadata.Op{Key: "follow/old", Value: []byte(`{"v":1,"name":"old","state":"` + state + `"}`)}}})
			})
		}
		link(metadata.LinkShadow)
		w.set(1, "broker.mode", "drain")
		w.pass(10 * time.Second)
		w.expect("moving 2 2 2 2")
		link(metadata.LinkClosing)
		w.pass(time.Hour)
		w.expect("waiting 2 2 2 0")
		link(metadata.LinkOwn)
		w.pass(time.Hour)
		w.expect("idle 0 2 2 2")
	})
}

func TestAMoveThatStandsIsCancelledAndTriedAgain(t *testing.T) {
	inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2, 3)
		w.change(func() { w.frozen = []int32{4} })
		w.set(1, "broker.mode", "drain")
		w.pass(9 * time.Minute)
		w.expect("moving 1 1 1 1")
		w.pass(2 * time.Minute)
		if s := w.expect("waiting 1 1 1 0"); s.Blocked != 1 || s.Obstacles[0].Kind != balance.Stuck || s.Brokers[0].SecondsLeft != -1 {
			t.Errorf("%+v", s)
		}
		w.change(func() { w.frozen = nil })
		w.pass(15 * time.Minute)
		w.expect("idle 0 1 1 1")
	})
}

func TestReplicasLeaveADiskAboveTheHighMark(t *testing.T) {
	inWorld(t, 3, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 9)
		w.start(4)
		w.pass(time.Hour)
		w.change(func() { w.capacity[1] = 10*gib + gib/2 })
		w.pass(time.Hour)
		w.expect("idle 8 9 9 1")
	})
}

func TestEachBrokerHasItsOwnHighMark(t *testing.T) {
	for name, lower := range map[string]func(*world){
		"the reserve": func(w *world) { w.change(func() { w.reserve = 4 * gib }) },
		"its own key": func(w *world) { w.set(1, highKey, "50") },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, balance.ModeHeal, func(t *testing.T, w *world) {
				w.change(func() { w.capacity[1] = 16*gib + gib/2 })
				w.create("t", 13)
				w.start(4)
				w.pass(time.Hour)
				w.expect("idle 13 13 13 0") // 79% of the disk
				lower(w)
				w.pass(time.Hour)
				w.expect("idle 7 13 13 6")
			})
		})
	}
}

func TestStatusSaysWhyANewBrokerStaysEmpty(t *testing.T) {
	inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
		w.change(func() { w.foreign = 750 * gib })
		w.create("t", 8)
		w.start(4)
		w.pass(time.Hour)
		if why := w.expect("idle 8 8 8 0").Waiting; !strings.Contains(why, "Broker 4") || !strings.Contains(why, "75%") || !strings.Contains(why, highKey) {
			t.Error(why)
		}
		w.set(4, highKey, "95")
		w.pass(time.Hour)
		if why := w.expect("idle 6 6 6 6").Waiting; why != "" {
			t.Error(why)
		}
	})
}

func TestADrainCountsItsOwnBytes(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 5, 1, 2)
		w.set(1, "broker.mode", "drain")
		w.pass(2 * time.Minute) // four moves have ended
		check, err := w.balancers[101].CheckDrain(t.Context(), []int32{1})
		if left := w.expect("moving 1 5 5").Brokers[0].BytesLeft; err != nil || left == 0 || check.Bytes != left {
			t.Errorf("%d bytes are left: %+v, %v", left, check, err)
		}
		w.start(4)
		w.set(3, "broker.mode", "drain")
		w.pass(5 * time.Second)
		if b := w.status().Brokers[2]; b.BytesDone+b.BytesLeft != 4*gib {
			t.Errorf("%+v", b)
		}
	})
}

func TestSmallPartitionsMoveManyAtATime(t *testing.T) {
	inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
		w.change(func() { w.size = 1 << 20 })
		w.create("t", 250, 1, 2, 3)
		w.set(1, "broker.mode", "drain")
		w.pass(500 * time.Millisecond)
		if s := w.expect("moving 250 250 250 100"); len(s.Moves) != balance.MaxListed || s.Running != manyMoves || s.Planned != 150 {
			t.Errorf("%d moves are listed, %d running and %d planned", len(s.Moves), s.Running, s.Planned)
		}
		w.pass(10 * time.Second)
		w.expect("idle 0 250 250 250")
	})
}

func TestOnlyProductionClustersBeginWithFull(t *testing.T) {
	for line, want := range map[config.Line]string{
		{Key: "num.partitions", Value: "1"}: balance.ModeFull, {Key: modeKey, Value: "off"}: "",
		{Key: "testing.enable", Value: "true"}: "", {Key: "metadata.store", Value: "memory"}: "",
	} {
		v, _, err := config.Build(config.Source{Name: "test", Lines: []config.Line{line}})
		if err != nil || NewClusterDefaults(v)[modeKey] != want {
			t.Errorf("%v: %v, %v", line, NewClusterDefaults(v), err)
		}
	}
}

func TestAnObsoleteLogStaysWhileItMayBeNeeded(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1)
		o, dayLater := storage.Obsolete{ID: w.Image().Topic("t").ID, Since: time.Now()}, time.Now().Add(keepObsolete)
		if mayDelete(w.Image(), o, false, dayLater.Add(-time.Second)) || !mayDelete(w.Image(), o, false, dayLater) || !mayDelete(w.Image(), o, true, o.Since) {
			t.Error("an obsolete log must go after a day, or at the high mark")
		}
		if gone := (storage.Obsolete{Since: o.Since}); mayDelete(w.Image(), gone, false, o.Since) || !mayDelete(w.Image(), gone, true, o.Since) {
			t.Error("the log of a deleted topic must go at the same times")
		}
		if mayDelete(metadata.Empty(), o, true, dayLater) {
			t.Error("the log would be deleted without metadata")
		}
		if w.stop(1); mayDelete(w.Image(), o, false, dayLater) || !mayDelete(w.Image(), o, true, o.Since) {
			t.Error("without a full ISR, the log must go just if its room is needed")
		}
		if w.stop(2); mayDelete(w.Image(), o, true, dayLater) {
			t.Error("the last spare copy would be deleted")
		}
	})
}

func TestDirMoves(t *testing.T) {
	dirs := []logDir{
		{Disk{100, 10, false, 0}, "high", false},
		{Disk{100, 100, true, 0}, "cordoned", false},
		{Disk{100, 45, false, 0}, "half", false},
		{Disk{100, 20, false, 0}, "at the mark", false},
		{Disk{100, 100, false, 0}, "stalled", true},
	}
	var logs []placedLog
	for n, size := range []int64{1, 60, 12, 0, 9, 8} {
		logs = append(logs, placedLog{storage.TopicPartition{Topic: "t", Partition: int32(n)}, "high", size})
	}
	want := []placedLog{{logs[2].TopicPartition, "half", 12}, {logs[5].TopicPartition, "half", 8}}
	if got := dirMoves(dirs, append(logs, placedLog{dir: "at the mark", size: 1}), 80); !slices.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
