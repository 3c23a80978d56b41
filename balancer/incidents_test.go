package balancer

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

func (w *world) replicas(topic string) []int32 { return w.Image().Topic(topic).Partitions[0].Replicas }

// target is the broker to which the first partition of a topic is moving.
func (w *world) target(topic string) int32 {
	w.t.Helper()
	joining := w.Image().Topic(topic).Partitions[0].Joining()
	if len(joining) != 1 {
		w.t.Fatalf("%s is moving to %v: %+v", topic, joining, w.status())
	}
	return joining[0]
}

var oddFiles = map[string]func(*machine){
	"retention.ms is 1 instead of -1":               func(m *machine) { m.retention = "1" },
	"authorizer.class.name is unset instead of set": func(m *machine) { m.lacksAuthorizer = true },
	"APPS (PLAINTEXT)":                              func(m *machine) { m.lacksListener = true },
}

func TestOnlyDefaultsThatMatterToATopicBlockDrainsAndHealing(t *testing.T) {
	for _, leave := range []func(*world){func(w *world) { w.stop(1) }, func(w *world) { w.set(1, "broker.mode", "drain") }} {
		inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
			setRetention := func(topic string) {
				change := metadata.ConfigAlteration{
					Resource: metadata.ConfigResource{Type: metadata.ConfigTopic, Name: topic}, Ops: []metadata.ConfigOp{{Key: "retention.ms", Value: new("5")}},
				}
				if got := w.AlterConfigs(t.Context(), []metadata.ConfigAlteration{change}, false); got[0].Err != nil {
					t.Fatal(got)
				}
			}
			w.create("own", 4)
			w.create("default", 2)
			setRetention("own")
			w.alter(4, func(m *machine) { m.retention, m.segmentBytes = "1", "536870912" })
			w.start(4)
			w.pass(moveTime)
			w.expect("idle 6 6 6 0")
			leave(w)
			w.pass(healTime)
			if o := w.expect("idle 2 6 6 4").Obstacles; len(o) != 2 || o[0].Topic != "default" || o[0].Kind != balance.Unlike {
				t.Errorf("%+v", o)
			}
			setRetention("default")
			w.pass(moveTime)
			w.expect("idle 0 6 6 6")
		})
	}
}

// joinWithOddFile adds broker 4 to a cluster with a topic, and leaves the balancer enough time to fill that broker.
func (w *world) joinWithOddFile(odd func(*machine)) {
	w.create("t", 12)
	w.alter(4, odd)
	w.start(4)
	w.pass(time.Hour)
}

func TestAnUnlikeBrokerGetsNothingUnlessTheOperatorSaysSo(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	for want, odd := range oddFiles {
		inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
			w.joinWithOddFile(odd)
			if d := w.expect("idle 12 12 12 0").Differences; len(d) != 1 || d[0].Broker != 4 || !strings.Contains(d[0].Message, want) {
				t.Errorf("%+v", d)
			}
			if n := strings.Count(w.log.String(), "a broker is unlike the others"); n != 1 || len(w.balancers[100].Figures().Differences) != 1 {
				t.Errorf("%d warnings, and the figures %+v", n, w.balancers[100].Figures())
			}
			if check, err := w.balancers[101].CheckDrain(t.Context(), []int32{1}); err != nil || check.Possible || check.Obstacles[0].Kind != balance.Unlike {
				t.Errorf("%+v, %v", check, err)
			}
			w.stop(1)
			w.pass(time.Hour)
			if o := w.expect("idle 12 12 12 0").Obstacles; len(o) != 12 || !strings.Contains(o[0].Message, want) {
				t.Errorf("%+v", o)
			}
			w.set(0, "balancer.ignore.differences", "true")
			w.pass(time.Hour)
			w.expect("idle 0 12 12 12")
			each(w.Image(), func(_ metadata.PartitionID, p *metadata.Partition) {
				if p.Replicas[2] != 4 {
					t.Errorf("broker 4 is not the last of %v", p.Replicas)
				}
			})
		})
	}
}

func TestAnUnlikeBrokerGetsNothingBetweenTwoSessions(t *testing.T) {
	for _, odd := range oddFiles {
		inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
			w.joinWithOddFile(odd)
			w.alter(4, func(m *machine) { m.stillResponds = true })
			w.stop(4)
			w.pass(10 * time.Second)
			w.expect("idle 12 12 12 0")
		})
	}
}

func TestDifferencesAreReportedWhileTheBalancerIsOff(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 3)
		w.alter(2, func(m *machine) { m.retention = "1" })
		w.pass(time.Minute)
		if !strings.Contains(w.log.String(), "Broker 2 has other topic defaults") || len(w.balancers[100].Figures().Differences) != 1 {
			t.Errorf("the log has %s", w.log.String())
		}
		w.alter(2, func(m *machine) { m.retention = "" })
		if d := w.status().Differences; d != nil {
			t.Errorf("%+v", d)
		}
	})
}

func TestAMoveTakesAnotherTargetWithinAMinute(t *testing.T) {
	for name, spoil := range map[string]func(*world, int32){
		"down":        (*world).stop,
		"maintenance": func(w *world, id int32) { w.set(int(id), metadata.BrokerModeKey, "maintenance") },
		"stalled":     func(w *world, id int32) { w.alter(id, func(m *machine) { m.degraded.All = metadata.Stalled }) },
		"full":        func(w *world, id int32) { w.alter(id, func(m *machine) { m.degraded.All = metadata.DiskFull }) },
		"filling":     func(w *world, id int32) { w.alter(id, func(m *machine) { m.foreign = 900 * gib }) },
		"its directory is filling": func(w *world, id int32) {
			w.alter(id, func(m *machine) {
				m.foreign, m.otherDisks = 900*gib, []Disk{{Capacity: 5000 * gib, Free: 10 * gib}, {Capacity: 9000 * gib, Free: 9000 * gib}}
			})
		},
		"another file": func(w *world, id int32) {
			w.stop(id)
			w.alter(id, func(m *machine) { m.retention = "1" })
			w.start(id)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
				w.change(func() { w.size = 50 * gib })
				w.create("t", 1, 1)
				w.set(1, metadata.BrokerModeKey, "drain")
				w.pass(10 * time.Second)
				first := w.target("t")
				spoil(w, first)
				if w.pass(55 * time.Second); w.target("t") == first {
					t.Errorf("%+v", w.status())
				}
			})
		})
	}
}

func TestAMoveOutlastsAQuickRestartOfItsTarget(t *testing.T) {
	inWorld(t, 3, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 1)
		w.set(1, metadata.BrokerModeKey, "drain")
		copied := w.pass(50 * time.Second)
		target := w.target("t")
		w.stop(target)
		copied += w.pass(30 * time.Second)
		if s := w.status(); s.SecondsLeft != -1 || s.Moves[0].SecondsLeft != -1 {
			t.Errorf("an estimate for a move that waits: %+v", s)
		}
		w.start(target)
		if copied += w.pass(time.Hour); copied != gib || w.replicas("t")[0] != target {
			t.Errorf("%d bytes were copied to %v", copied, w.replicas("t"))
		}
	})
}

func TestADrainNeedsRoomInOneDirectory(t *testing.T) {
	inWorld(t, 2, balance.ModeOff, func(t *testing.T, w *world) {
		w.change(func() { w.size, w.capacity[2] = 95*gib, 100*gib })
		w.alter(2, func(m *machine) { m.otherDisks = []Disk{{Capacity: 100 * gib, Free: 100 * gib}} })
		w.create("t", 1, 1)
		if check, err := w.balancers[101].CheckDrain(t.Context(), []int32{1}); err != nil || check.Possible {
			t.Errorf("%+v, %v", check, err)
		}
	})
}

func TestADirectoryThatFailsOrIsCordonedMovesNoOtherReplicas(t *testing.T) {
	for name, lose := range map[string]func(*world, *machine){
		"failed": func(w *world, m *machine) {
			m.otherDisks, m.offline = nil, metadata.Replicas{w.img.Topic("t").ID: {0, 1, 2, 3, 4, 5, 6, 7, 8, 9}}
		},
		"cordoned": func(_ *world, m *machine) { m.otherDisks[0].Cordoned = true },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 4, balance.ModeFull, func(t *testing.T, w *world) {
				w.set(0, "balancer.heal.after.ms", "86400000")
				for id := range int32(4) {
					w.alter(id+1, func(m *machine) { m.otherDisks = []Disk{{Capacity: 1000 * gib, Free: 1000 * gib}} })
				}
				w.create("t", 40)
				w.pass(moveTime)
				w.alter(4, func(m *machine) { lose(w, m) })
				if w.pass(testutil.Size(restInterval+moveTime, 2*time.Hour)) > 0 {
					t.Errorf("%+v", w.status())
				}
			})
		})
	}
}

func TestAStalledReplicaIsHealed(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 2, 1, 2, 4)
		w.pass(90 * time.Second)
		w.alter(4, func(m *machine) {
			m.degraded.Some = map[metadata.Degradation]metadata.Replicas{metadata.Stalled: {w.img.Topic("t").ID: {0}}}
		})
		w.pass(29 * time.Minute)
		if b := w.expect("waiting 2 2 0 2").Brokers[3]; b.Condition != "stalled" || *b.HealsInSeconds != 60 {
			t.Errorf("%+v", b)
		}
		w.pass(10 * time.Minute)
		w.expect("idle 2 2 1 1")
	})
}

func TestAStalledReplicaIsHealedWithinTheISR(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("unwritten", 1, 1, 2, 4)
		w.alter(4, func(m *machine) { m.degraded.All = metadata.Stalled })
		w.pass(35 * time.Minute)
		w.expect("idle 1 1 1 0")
	})
}

func TestABrokerThatKeepsRestartingIsHealedUnlessItRecovers(t *testing.T) {
	for name, tc := range map[string]struct {
		frozen []int32
		up     time.Duration
		copied int64
	}{
		"a crash loop":       {[]int32{4}, 10 * time.Second, 8 * gib},
		"it rejoins the ISR": {nil, 10 * time.Second, 0},
		"it stays up long":   {[]int32{4}, stableAfter + time.Second, 0},
	} {
		inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
			w.change(func() { w.size, w.frozen = 8*gib, tc.frozen }) // the move outlasts several returns
			w.create("t", 1, 1, 2, 4)
			copied := w.pass(time.Second)
			for began := time.Now(); time.Since(began) < testutil.Size(48*time.Minute, time.Hour); {
				w.stop(4)
				copied += w.pass(4 * time.Minute)
				w.start(4)
				copied += w.pass(tc.up)
			}
			if copied != tc.copied {
				t.Errorf("%s: %d bytes were copied: %+v", name, copied, w.status())
			}
		})
	}
}

func TestAMajorityWithAnotherFileSetsNoStandard(t *testing.T) {
	for want, odd := range oddFiles {
		inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
			w.change(func() { w.size = copyRate })
			w.create("t", 12)
			w.pass(time.Second)
			w.set(0, "balancer.ignore.differences", "true")
			for id := int32(4); id <= 5; id++ {
				w.alter(id, odd)
				w.start(id)
				w.drain(int(id - 2))
				w.pass(time.Minute)
				w.stop(id - 2)
			}
			w.set(0, "balancer.ignore.differences", "false")
			w.stop(1)
			w.restartControllers()
			w.pass(time.Minute)
			w.start(1)
			w.pass(moveTime)
			if d := w.expect("idle 12 0 0 12 12").Differences; len(d) != 2 || d[0].Broker != 4 || !strings.Contains(d[0].Message, want) {
				t.Errorf("%+v", d)
			}
			each(w.Image(), func(_ metadata.PartitionID, p *metadata.Partition) {
				if p.Replicas[0] != 1 {
					t.Errorf("broker 1 is not the first of %v", p.Replicas)
				}
			})
		})
	}
}

func TestALostBrokerThatMissedTheRemovalOfAListenerIsHealed(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2, 3)
		w.pass(time.Second)
		w.stop(1)
		for id := int32(2); id <= 4; id++ {
			w.stop(id)
			w.alter(id, func(m *machine) { m.lacksListener = true })
			w.start(id)
			w.pass(time.Minute)
			w.alter(id, func(m *machine) { m.lacksListener = false }) // for checkTargets; the registration stays
		}
		w.pass(time.Hour)
		w.expect("idle 0 1 1 1")
	})
}

func TestHealingIsUndone(t *testing.T) {
	for _, mode := range testutil.Size([]string{balance.ModeHeal}, []string{balance.ModeHeal, balance.ModeFull}) {
		inWorld(t, 5, mode, func(t *testing.T, w *world) {
			w.create("t", 1, 3, 1, 2)
			w.stop(3)
			w.pass(healTime)
			standIn := w.replicas("t")[0]
			w.set(int(standIn), metadata.BrokerModeKey, "drain") // its successor stands in, too
			w.pass(moveTime)
			w.restartControllers()
			w.start(3)
			w.pass(moveTime)
			if p := w.Image().Topic("t").Partitions[0]; !slices.Equal(p.Replicas, []int32{3, 1, 2}) || p.StandIns != nil || !p.Pinned() {
				t.Errorf("%s: %+v", mode, p)
			}
			if s := w.status(); s.State != balance.Idle {
				t.Errorf("%s: %+v", mode, s)
			}
		})
	}
}

func TestAReassignmentReplacesTheFormerPlacement(t *testing.T) {
	testutil.OnlyInFull(t, "waits for a simulated day, with reports in each minute")
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2, 3)
		w.stop(3)
		w.pass(time.Hour)
		w.reassign("t", 0, 1, 2, 4)
		w.start(3)
		w.pass(25 * time.Hour)
		w.expect("idle 1 1 0 1")
	})
}

func TestHealingKnowsTheSettingsOfTheLostBroker(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.alter(4, func(m *machine) { m.retention = "1" })
		w.create("usual", 4, 2, 3)
		w.create("t", 1, 4, 1)
		w.pass(time.Minute)
		w.mu.Lock()
		w.commit(metadata.Bury(w.img, 1)) // the controller has not fenced the broker yet
		w.mu.Unlock()
		w.status()
		w.set(0, modeKey, balance.ModeFull)
		if w.pass(time.Hour); slices.Contains(w.replicas("t"), 1) {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestALostBrokerThatMissedAChangeOfSettingsSetsNoStandard(t *testing.T) {
	inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2)
		w.alter(1, func(m *machine) { m.retention = "1" })
		w.alter(2, func(m *machine) { m.retention = "1" })
		w.pass(time.Minute)
		w.stop(1)
		w.alter(2, func(m *machine) { m.retention = "" })
		if w.pass(time.Hour); slices.Contains(w.replicas("t"), 1) {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestAFlappingBrokerDoesNotHoldBackTheHealingOfAnother(t *testing.T) {
	inWorld(t, 5, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2, 5)
		w.create("other", 1, 1, 2, 4)
		w.stop(5)
		for range 2 {
			w.pass(20 * time.Minute)
			w.stop(4)
			w.pass(time.Minute)
			w.start(4)
		}
		if slices.Contains(w.replicas("t"), 5) {
			t.Errorf("%+v", w.status())
		}
	})
}

func TestTheSlowerBrokerOfARackIsNotHealed(t *testing.T) {
	testutil.OnlyInFull(t, "simulates a long time or much data")
	t.Parallel()
	for _, restart := range []bool{false, true} {
		inWorld(t, 0, balance.ModeFull, func(t *testing.T, w *world) {
			for id := range int32(6) {
				w.alter(id+1, func(m *machine) { m.rack = fmt.Sprint(id / 2) })
				w.start(id + 1)
			}
			w.create("t", 12)
			w.stop(5)
			w.stop(6)
			copied := w.pass(2 * time.Hour)
			if b := w.status().Brokers[5]; !b.HealingHeld {
				t.Errorf("%+v", b)
			}
			w.start(5)
			if copied += w.pass(10 * time.Minute); restart {
				w.restartControllers()
			}
			if copied += w.pass(19 * time.Minute); copied > 0 {
				t.Errorf("%+v", w.status())
			}
			w.pass(20 * time.Minute)
			w.expect("idle 6 6 6 6 12 0")
		})
	}
}

func TestTimesOutlastARestartOfAllControllers(t *testing.T) {
	inWorld(t, 4, balance.ModeFull, func(t *testing.T, w *world) {
		w.create("t", 8)
		w.pass(time.Minute)
		w.reassign("t", 0, w.replicas("t")...)
		w.stop(4)
		w.pass(20 * time.Minute)
		w.restartControllers()
		if s := w.status(); *s.Brokers[3].HealsInSeconds > 11*60 || !strings.Contains(s.Waiting, "somebody else") {
			t.Errorf("%+v", s)
		}
		if err := w.balancers[101].Unpin(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		w.elect(101)
		if s := w.status(); strings.Contains(s.Waiting, "somebody else") {
			t.Errorf("the next controller waits again: %+v", s)
		}
	})
}

func TestTheStatusOfElasticVolumes(t *testing.T) {
	inWorld(t, 3, balance.ModeFull, func(t *testing.T, w *world) {
		w.create("t", 1)
		w.alter(1, func(m *machine) {
			m.otherDisks = []Disk{{Capacity: math.MaxInt64, Free: math.MaxInt64 - gib}, {Capacity: math.MaxInt64, Free: math.MaxInt64}}
		})
		w.pass(time.Hour)
		if b := w.expect("idle 1 1 1").Brokers[0]; b.Free <= 0 || b.Capacity-b.Free != 2*gib {
			t.Errorf("%+v", b)
		}
	})
}

// Brokers fail, stall and fill, and controllers restart, at random times. world.Move checks each start of a move. Afterwards the
// operator's topic must be where it was.
func TestRandomIncidents(t *testing.T) {
	t.Parallel()
	for seed := range uint64(testutil.Cases(1, 100)) {
		r := rand.New(rand.NewPCG(seed, 51))
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			inWorld(t, 0, []string{balance.ModeHeal, balance.ModeFull}[seed%2], func(t *testing.T, w *world) {
				w.change(func() { w.size = gib / 4 })
				for id := range int32(7) {
					w.alter(id+1, func(m *machine) { m.rack = fmt.Sprint(id % 3) })
				}
				for id := range int32(6) {
					w.start(id + 1)
				}
				w.create("t", 12)
				w.create("pinned", 2, 3, 1, 2)
				w.create("unwritten", 2)
				w.alter(7, func(m *machine) { m.retention = "1" })
				w.start(7)
				mend := func(id int32) {
					if w.alter(id, func(m *machine) { m.degraded.All, m.foreign = metadata.Healthy, 0 }); !w.Image().Broker(id).Active() {
						w.start(id)
					}
				}
				for range testutil.Size(4, 12) {
					switch id := 1 + r.Int32N(6); r.IntN(6) {
					case 0, 1:
						w.stop(id)
					case 2:
						w.alter(id, func(m *machine) { m.degraded.All = metadata.Stalled })
					case 3:
						w.alter(id, func(m *machine) { m.foreign = 850 * gib })
					case 4:
						w.restartControllers()
					}
					w.pass([]time.Duration{10 * time.Second, 30*time.Minute + 10*time.Second, time.Hour}[r.IntN(3)])
					mend(1 + r.Int32N(6))
				}
				for id := range int32(6) {
					mend(id + 1)
				}
				w.pass(2 * time.Hour)
				s := w.status()
				for _, p := range w.Image().Topic("pinned").Partitions {
					if !sameBrokers(p.Replicas, []int32{3, 1, 2}) || s.State != balance.Idle || s.Brokers[6].Replicas > 0 {
						t.Errorf("seed %d: %+v, %+v", seed, p, s)
					}
				}
			})
		})
	}
}

func TestADrainCheckSeesABrokerThatHasJustStarted(t *testing.T) {
	inWorld(t, 1, balance.ModeOff, func(t *testing.T, w *world) {
		w.create("t", 1, 1)
		for _, want := range []bool{false, true} {
			if check, err := w.balancers[101].CheckDrain(t.Context(), []int32{1}); err != nil || check.Possible != want {
				t.Errorf("%+v, %v", check, err)
			}
			if !want {
				w.start(2)
			}
		}
	})
}

func TestHealingContinuesWhileAListenerIsBeingAdded(t *testing.T) {
	inWorld(t, 0, balance.ModeHeal, func(t *testing.T, w *world) {
		for id := int32(1); id <= 4; id++ {
			w.alter(id, func(m *machine) { m.lacksListener = true })
			w.start(id)
			w.alter(id, func(m *machine) { m.lacksListener = false }) // from the next start on
		}
		w.create("t", 1, 3, 1, 2)
		for id := int32(1); id <= 2; id++ {
			w.pass(time.Minute)
			w.stop(id)
			w.start(id)
		}
		w.pass(time.Minute)
		w.stop(3)
		if w.pass(time.Hour); !slices.Equal(w.replicas("t"), []int32{1, 2, 4}) {
			t.Errorf("%v: %+v", w.replicas("t"), w.status())
		}
	})
}

func TestOneBrokenLinkMakesNoOutage(t *testing.T) {
	inWorld(t, 5, balance.ModeHeal, func(t *testing.T, w *world) {
		w.create("t", 1, 1, 2, 3)
		w.create("other", 1, 3, 4, 1)
		w.alter(4, func(m *machine) { m.degraded.All = metadata.Unreachable })
		w.stop(2)
		w.pass(35 * time.Minute)
		w.expect("idle 2 0 2 0 2")
	})
}

func TestNoReplicaReturnsAcrossABrokenLink(t *testing.T) {
	for from, to := range testutil.Size(map[int32]int32{1: 3}, map[int32]int32{1: 3, 3: 1}) {
		inWorld(t, 4, balance.ModeHeal, func(t *testing.T, w *world) {
			w.create("t", 1, 1, 2, 3)
			w.alter(from, func(m *machine) { m.cannotCall = to })
			w.alter(3, func(m *machine) { m.degraded.All = metadata.Unreachable })
			w.pass(35 * time.Minute)
			w.alter(3, func(m *machine) { m.degraded.All = metadata.Healthy })
			w.pass(10 * time.Minute)
			w.expect("waiting 1 1 0 1")
			w.alter(from, func(m *machine) { m.cannotCall = 0 })
			w.pass(5 * time.Minute)
			w.expect("idle 1 1 1 0")
		})
	}
}
