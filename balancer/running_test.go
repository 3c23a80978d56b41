package balancer

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func (w *world) drain(broker int) { w.set(broker, metadata.BrokerModeKey, "drain") }

func TestMovesWithoutALeaderRestAndResume(t *testing.T) {
	inWorld(t, 2, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", fewMoves, 1)
		w.drain(1)
		w.pass(10 * time.Second)
		w.stop(1)
		w.start(3)
		w.create("other", 1, 3)
		w.drain(3)
		w.pass(healTime)
		if s := w.expect("idle 4 5 0"); s.Brokers[0].MovesOut > 0 || s.Blocked != fewMoves || s.Obstacles[0].Kind != balance.NoLeader || !s.Obstacles[0].OnlyReplica {
			t.Errorf("%+v", s)
		}
		w.start(1)
		w.pass(moveTime)
		w.expect("idle 0 5 0")
	})
}

func TestATargetThatCopiesNothingIsReplacedSoon(t *testing.T) {
	for throttle, replaced := range map[int]bool{40 << 20: true, 1 << 20: false} {
		inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
			w.set(0, throttleKey, fmt.Sprint(throttle))
			w.create("t", 1, 1)
			w.drain(1)
			w.pass(10 * time.Second)
			first := w.target("t")
			w.change(func() { w.frozen = []int32{first} })
			if w.pass(80 * time.Second); w.target("t") != first != replaced {
				t.Errorf("%+v", w.status())
			}
		})
	}
}

func TestACompleteCopyIsKeptWhileItsMoveWaitsForAnotherReplica(t *testing.T) {
	testutil.OnlyInFull(t, "a move stands for 25 simulated minutes, with reports every 2 s")
	inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2)
		w.drain(1)
		copied := w.pass(10 * time.Second)
		w.stop(2)
		if copied += w.pass(25 * time.Minute); copied != gib {
			t.Errorf("%d bytes were copied: %+v", copied, w.status())
		}
		if s := w.status(); s.Brokers[0].Blocked != 1 || s.Obstacles[0].Kind != balance.OutOfSync {
			t.Errorf("%+v", s)
		}
		w.start(2)
		if w.pass(time.Minute); w.status().Blocked > 0 {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestAMoveThatHealsAndDrainsHasTheRoomOfADrain(t *testing.T) {
	inWorld(t, 5, balance.ModeHeal, func(t *testing.T, w *world) {
		w.alter(5, func(m *machine) { m.foreign = 850 * gib })
		w.create("t", 1, 1, 2, 3)
		w.set(0, pausedKey, "true")
		w.stop(1)
		w.drain(2)
		w.pass(31 * time.Minute)
		w.set(0, pausedKey, "false")
		if w.pass(5 * time.Minute); !slices.Equal(w.replicas("t"), []int32{4, 5, 3}) {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestMovesYieldToAFollowerThatFallsBehind(t *testing.T) {
	for name, tc := range map[string]struct {
		hot   []int32
		after time.Duration
	}{"producers are rejected": {[]int32{1, 2}, 0}, "min.insync.replicas remain": {[]int32{1, 2, 4}, targetTimeout}} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
				running := func(want int) {
					t.Helper()
					if s := w.status(); s.Running != want {
						t.Fatalf("want %d running moves: %+v", want, s)
					}
				}
				w.create("hot", 1, tc.hot...)
				w.create("bulk", testutil.Size[int32](fewMoves, 6), 1, 3, 4)
				w.drain(3)
				w.pass(10 * time.Second)
				running(fewMoves)
				if w.lag(2, "hot"); tc.after > 0 {
					w.pass(tc.after - time.Second)
					running(fewMoves)
				}
				w.pass(5 * time.Second)
				running(0)
				w.lag(2)
				w.pass(afterShrink + 15*time.Second)
				running(1)
				if w.pass(15 * time.Minute); w.Image().ReplicaCount(3) > 0 {
					t.Errorf("%+v", w.status())
				}
			})
		})
	}
}

func TestADrainPrefersABrokerThatKeepsUp(t *testing.T) {
	inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("hot", 1, 1, 2)
		w.create("idle", 3, 1, 4)
		w.create("t", 1, 1, 3)
		w.pass(time.Second)
		w.lag(2, "hot")
		w.drain(3)
		if w.pass(5 * time.Second); w.target("t") != 4 {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestHealingDoesNotWaitBehindLessUrgentMoves(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.change(func() { w.size = 10 * gib })
		w.set(0, "balancer.heal.after.ms", "10000")
		w.create("bulk", 2*fewMoves, 1, 2, 3)
		w.create("t", 1, 2, 3)
		w.drain(1)
		w.pass(10 * time.Second)
		w.stop(3)
		if w.pass(30 * time.Second); w.target("t") != 4 {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestAPlaceIsTakenOnlyByMovesThatAreAtLeastAsUrgent(t *testing.T) {
	for running := vital; running <= optional; running++ {
		var l load
		for range fewMoves {
			l = l.with(running, gib, gib)
		}
		for next := vital; next <= optional; next++ {
			if got := l.admits(next, gib, false); got != (next < running) {
				t.Errorf("urgency %d behind %d: %v", next, running, got)
			}
		}
	}
}

func TestABrokerKeepsRoomForItsOwnReplicas(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.change(func() { w.capacity[2] = 4 * gib })
		w.create("refilled", 3, 1, 2)
		w.create("t", 1, 1, 3)
		w.lag(2, "refilled")
		if check, err := w.balancers[101].CheckDrain(t.Context(), []int32{3}); err != nil || check.Possible {
			t.Errorf("%+v, %v", check, err)
		}
	})
}

func TestReplicasLeaveADirectoryThatItsBrokerCannotRelieve(t *testing.T) {
	inWorld(t, 3, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 2)
		w.start(4)
		w.alter(1, func(m *machine) {
			m.foreign, m.otherDisks, m.highDir = 800*gib, []Disk{{Capacity: 1000 * gib, Free: 1000 * gib}}, gib/2
		})
		w.pass(2*time.Minute + 50*time.Second)
		if w.Image().ReplicaCount(1) != 1 {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestTheDrainOfALostBrokerTakesAnyRack(t *testing.T) {
	inWorld(t, 0, balance.ModeHeal, func(t *testing.T, w *world) {
		for id := range int32(6) {
			w.alter(id+1, func(m *machine) { m.rack = fmt.Sprint(id % 3) })
			w.start(id + 1)
		}
		w.alter(4, func(m *machine) { m.foreign = 950 * gib })
		w.create("t", 1, 1, 2, 3)
		w.drain(1)
		if w.stop(1); w.pass(29*time.Minute) > 0 {
			t.Error("the partition has left a rack too soon")
		}
		if w.pass(5 * time.Minute); slices.Contains(w.replicas("t"), 1) {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestTheStatusNamesUnregisteredBrokersWithReplicas(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1)
		w.stop(3)
		w.change(func() {
			_, plan := metadata.Unregister(w.img, 3, false)
			w.carryOut(plan)
		})
		if s := w.status(); !slices.Equal(s.Unregistered, []int32{3}) {
			t.Errorf("%+v", s)
		}
	})
}

func TestEveningOutKeepsTheSpareCopyWhileABrokerIsDown(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	for name, end := range map[string]func(w *world, down, leaving int32){
		"the broker returns":   func(w *world, down, _ int32) { w.start(down) },
		"the broker is healed": func(w *world, _, _ int32) { w.pass(30 * time.Minute) },
		"the copy is drained":  func(w *world, _, leaving int32) { w.drain(int(leaving)) },
		"the balancer pauses":  func(w *world, _, _ int32) { w.set(0, pausedKey, "true") },
	} {
		inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
			w.create("t", 2)
			w.start(4)
			w.pass(5*time.Minute + 10*time.Second)
			m := w.status().Moves[0]
			down, leaving := without(m.To, []int32{4})[0], without(m.From, m.To)[0]
			w.stop(down)
			w.pass(15 * time.Minute)
			if p := w.Image().Topic("t").Partitions[m.Partition]; len(p.ISR) != 3 {
				t.Errorf("%+v", p)
			}
			end(w, down, leaving)
			if w.pass(5 * time.Minute); w.status().Running > 0 {
				t.Errorf("%s: %+v", name, w.status())
			}
		})
	}
}

// Package metadata cannot import the reasons, and so has its own list.
func TestJustTheOptionalMovesKeepASpareCopy(t *testing.T) {
	for _, reason := range balance.Reasons() {
		p := metadata.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{2, 3}, Adding: []int32{2}, Removing: []int32{3}, MoveReason: string(reason)}
		if reason.Copies() && p.AwaitsHandover(1) == reason.Optional() {
			t.Error(reason)
		}
	}
}

func TestAFullBrokerIsRelievedWithoutAPause(t *testing.T) {
	inWorld(t, 3, balance.ModeHeal, func(t *testing.T, w *world) {
		w.change(func() { w.size = 1 })
		w.create("t", manyMoves+1)
		w.start(4)
		w.alter(1, func(m *machine) { m.foreign, m.degraded.All = 999*gib, metadata.DiskFull })
		if w.pass(10 * time.Second); w.Image().ReplicaCount(1) > 0 {
			t.Errorf("%+v", w.status())
		}
	})
}

// Whenever a disk fills during evening out, and whichever part its broker has in the moves, the disk is relieved.
func TestAFullBrokerIsRelievedDuringMovesAndMaintenance(t *testing.T) {
	for full := int32(1); full <= testutil.Size[int32](1, 3); full++ {
		for _, mode := range []string{"normal", "maintenance"} {
			inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
				w.create("t", 2)
				w.start(4)
				w.start(5)
				w.pass(5*time.Minute + 10*time.Second)
				w.set(int(full), metadata.BrokerModeKey, mode)
				w.alter(full, func(m *machine) { m.foreign, m.degraded.All = 997*gib, metadata.DiskFull })
				if w.pass(10 * time.Minute); w.Image().ReplicaCount(full) > 0 {
					t.Errorf("broker %d, %s: %+v", full, mode, w.status())
				}
			})
		}
	}
}

func TestADrainMustLeaveAPlaceForAnEarlierDrain(t *testing.T) {
	inWorld(t, 4, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2, 3)
		w.set(0, pausedKey, "true")
		w.drain(2)
		for id := int32(1); id <= 4; id++ {
			if check, err := w.balancers[101].CheckDrain(t.Context(), []int32{id}); err != nil || check.Possible != (id == 2) {
				t.Errorf("broker %d: %+v, %v", id, check, err)
			}
		}
	})
}

func TestTheLossOfOneTargetKeepsTheFinishedCopyOnTheOther(t *testing.T) {
	inWorld(t, 5, balance.ModeOff, func(t *testing.T, w *world) {
		w.set(0, "min.insync.replicas", "1")
		w.create("t", 1, 1, 2, 3)
		w.change(func() { w.frozen = []int32{5} })
		w.set(0, pausedKey, "true")
		for _, id := range []int32{2, 3} {
			w.stop(id)
			w.drain(int(id))
		}
		w.set(0, pausedKey, "false")
		w.pass(3 * time.Minute)
		if w.stop(5); w.pass(3*time.Minute) > 0 || !slices.Contains(w.replicas("t"), 4) || slices.Contains(w.replicas("t"), 5) {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestADrainEndsThoughTheDrainedLeaderKeepsLosingItsFollower(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("hot", 1, 1, 2, 3)
		w.create("t", 1, 3, 1)
		w.pass(time.Second)
		for range 5 {
			w.lag(2, "hot")
			w.drain(1)
			w.pass(targetTimeout + 5*time.Second)
			w.lag(2)
			w.pass(5 * time.Second)
		}
		if slices.Contains(w.replicas("t"), 1) {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestABrokerInACrashLoopGetsNoReplica(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("hot", 1, 1, 2)
		w.create("t", 1, 1, 3)
		w.lag(2, "hot")
		for range loopStops {
			w.pass(time.Second)
			w.stop(2)
			w.pass(time.Second)
			w.start(2)
		}
		if w.drain(3); w.pass(stableAfter-time.Minute) > 0 || w.pass(5*time.Minute) != gib {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestARejectedDrainNamesObsoleteLogs(t *testing.T) {
	inWorld(t, 2, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 1)
		w.alter(2, func(m *machine) { m.obsolete = 900 * gib })
		if check, err := w.balancers[101].CheckDrain(t.Context(), []int32{1}); err != nil || check.Possible || !strings.Contains(check.Obstacles[0].Message, "obsolete") {
			t.Errorf("%+v, %v", check, err)
		}
	})
}
