package liveness

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gregor-broker/gregor/internal/rpc"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/controller"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// TestLostBroker: a silent broker is replaced after a second, has stopped trusting its leadership by then, and
// returns after ten responses. An outage that outlasts a session does not slow down the next failover.
func TestLostBroker(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.createTopic(3, 2, 1)
		for range 2 {
			c.lose(3)
			c.between(800*ms, 1100*ms, "the fence", c.fenced(3))
			if !c.leads(2)() || !c.anyCutOff(3)() {
				t.Fatalf("broker 2 leads: %v, broker 3 knows that it is cut off: %v", c.leads(2)(), c.anyCutOff(3)())
			}
			c.never(session, "a healthy broker is cut off", c.anyCutOff(1, 2))
			if got := locked(c, &c.nodes[3].conduct); got != (Conduct{Reject, CloseWaiting}) {
				t.Errorf("broker 3 is %+v", got)
			}
			c.heal()
			c.between(800*ms, 1300*ms, "the return", not(c.fenced(3)))
			c.between(0, 200*ms, "in touch again", not(c.anyCutOff(3)))
		}
		// The monitor reports a new conduct at its next beat.
		c.between(0, 300*ms, "writes need no confirmation", func() bool { return locked(c, &c.nodes[3].conduct) == Conduct{} })
		if _, declared := c.nodes[1].m.Figures(); declared["silent"] != 2 {
			t.Errorf("declared %v", declared)
		}
	})
}

// A broker returns in two writes: the first removes the mark of the detector, and the second unfences the broker. Here only the
// broker has a beat between them, so the controller never stops watching the broker.
func TestBrokerThatIsLostRightAfterItsReturn(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.freeze(3, 150*ms) // its beats now fall between those of the controller
		// Let the beats settle into that order.
		time.Sleep(time.Second)
		c.lose(3)
		c.between(0, 1100*ms, "the fence", c.fenced(3))
		time.Sleep(session) // the broker loses its session too
		c.set(func() { c.nodes[1].writeTakes = 40 * ms })
		c.heal()
		fencedAt := c.image().Revision
		hasReturned := func(img *metadata.Image) bool { return img.Revision > fencedAt && img.Broker(3).Active() }
		if err := c.nodes[3].c.Await(t.Context(), hasReturned); err != nil {
			t.Fatal(err)
		}

		c.lose(3)
		c.between(0, 1200*ms, "the second fence", c.fenced(3))
		if !c.anyCutOff(3)() {
			t.Error("broker 3 is fenced, and still trusts its leadership")
		}
	})
}

func TestPauseRaisesTheLimit(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		changed := c.changed()
		for _, pause := range []time.Duration{700 * ms, 1200 * ms, 2 * time.Second} {
			c.lose(3)
			c.never(pause, "a false alarm", changed)
			c.heal()
			time.Sleep(time.Second)
		}
		c.lose(3)
		c.between(3800*ms, 4400*ms, "the fence", c.fenced(3))
	})
}

// TestRepeatedPausesRaiseOneAlarm: the limit also adapts to pauses that are far above it.
func TestRepeatedPausesRaiseOneAlarm(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		c.lose(3)
		time.Sleep(3 * time.Second)
		c.heal()
		time.Sleep(2 * time.Second)
		changed := c.changed()
		for range 2 {
			c.lose(3)
			c.never(3*time.Second, "another false alarm", changed)
			c.heal()
			c.never(time.Second, "a change", changed)
		}
	})
}

// TestNewControllerKnowsEarlierPauses: otherwise each false alarm about a controller would reset all limits.
func TestNewControllerKnowsEarlierPauses(t *testing.T) {
	inCluster(t, 4, func(_ *testing.T, c *cluster) {
		c.freeze(4, 900*ms)
		time.Sleep(2 * time.Second)
		c.lose(1)
		c.between(0, 1100*ms, "the controller's fence", c.fenced(1))
		c.heal()
		time.Sleep(3 * time.Second)
		c.freeze(4, 1300*ms)
		c.never(3*time.Second, "a false alarm", c.changed())
	})
}

// TestLostController: a standby takes over, and the other brokers never doubt their leadership meanwhile.
func TestLostController(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.createTopic(1, 2, 3)
		c.lose(1)
		c.between(800*ms, 1100*ms, "the new leader", func() bool {
			if c.anyCutOff(2, 3)() {
				t.Fatal("a healthy broker is cut off")
			}
			return c.leads(2)()
		})
		c.between(0, 100*ms, "the old controller doubts its leadership", c.anyCutOff(1))
		c.never(3*time.Second, "a healthy broker is cut off", c.anyCutOff(2, 3))
		c.heal()
		c.between(800*ms, 1300*ms, "the return", not(c.fenced(1)))
	})
}

// TestUnreachableControllerStandsAside: it still reaches the store, and must not win the election again.
func TestUnreachableControllerStandsAside(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.set(func() { c.nodes[2].watchHangs, c.nodes[3].watchHangs = true, true }) // the old controller sees the vacancy first
		epoch := c.image().ControllerEpoch()
		c.cut(1)
		c.between(800*ms, 1500*ms, "the fence", c.fenced(1))
		time.Sleep(5 * time.Second)
		if img := c.image(); img.ControllerID() == 1 || img.ControllerEpoch() != epoch+1 {
			t.Errorf("controller %d after %d elections", img.ControllerID(), img.ControllerEpoch()-epoch)
		}
	})
}

// TestDegradedControllerResigns: the brokers that it does not reach could not change their ISRs. A second observer still hears it.
func TestDegradedControllerResigns(t *testing.T) {
	inCluster(t, 4, func(t *testing.T, c *cluster) {
		c.cut(1, 2, 3)
		c.between(3*time.Second, 4200*ms, "degraded", c.degraded(1))
		c.between(0, 500*ms, "another controller", func() bool { return c.image().ControllerID() > 1 })
		c.never(20*time.Second, "another change", c.changed())
		if c.fenced(1)() {
			t.Error("the former controller is fenced")
		}
	})
}

func TestOnlyCandidateResignsOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for id := range int32(4) {
			c.start(id+1, controller.Options{BrokerOnly: id > 0})
		}
		time.Sleep(2 * time.Second) // simulated time for the first heartbeats, as in inCluster
		epoch := c.image().ControllerEpoch()
		c.cut(1, 2, 3)
		time.Sleep(testutil.Size(beyondHold, time.Minute)) // simulated time in which a second resignation must not happen
		if img := c.image(); img.ControllerID() != 1 || img.ControllerEpoch() > epoch+1 {
			t.Errorf("controller %d after %d elections", img.ControllerID(), img.ControllerEpoch()-epoch)
		}
	})
}

func TestDedicatedControllers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		for id := range int32(5) {
			c.start(id+1, controller.Options{ControllerOnly: id < 2, BrokerOnly: id >= 2})
		}
		time.Sleep(2 * time.Second)
		c.lose(1)
		c.between(800*ms, 1100*ms, "the new controller", func() bool { return c.image().ControllerID() == 2 })
		c.never(2*time.Second, "a healthy broker is cut off", c.anyCutOff(3, 4, 5))
		c.lose(4)
		c.between(800*ms, 1100*ms, "the fence", c.fenced(4))
	})
}

// TestWithoutStoreAndController: the brokers that are left keep acknowledging with acks=1, and send no client away.
func TestWithoutStoreAndController(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		c.lose(1)
		c.cutFromStore(2)
		c.cutFromStore(3)
		c.never(8*time.Second, "a broker doubts its leadership", func() bool {
			return c.anyCutOff(2, 3)() || locked(c, &c.nodes[2].conduct) != (Conduct{})
		})
		c.cut(2)
		c.between(0, 1100*ms, "a broker that hears nobody is cut off", c.anyCutOff(2))
	})
}

// TestOnlyTheControllerMisses: the broker is not fenced but degraded, and the mark goes after the link has worked for a while.
func TestOnlyTheControllerMisses(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.createTopic(2, 3, 1)
		for _, hold := range testutil.Size([]time.Duration{firstHold}, []time.Duration{firstHold, 2 * firstHold}) {
			c.cut(1, 2)
			c.between(3*time.Second, 4200*ms, "degraded", func() bool {
				if img := c.image(); img.Broker(2).Failed || img.ControllerID() != 1 || c.anyCutOff(1, 2, 3)() {
					t.Fatal("a node is declared failed, or is cut off")
				}
				return c.degraded(2)()
			})
			if !c.leads(3)() {
				t.Error("the degraded broker still leads")
			}
			c.never(3*time.Second, "another change", c.changed())
			c.heal()
			time.Sleep(hold - time.Second)
			c.between(800*ms, 1500*ms, "healthy again", not(c.degraded(2)))
		}
	})
}

// TestReturnSeenByObserversFirst: a failed broker that only the second observers reach is unfenced as degraded, but not at once.
func TestReturnSeenByObserversFirst(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		c.cut(3)
		time.Sleep(4 * time.Second)
		c.heal()
		c.cut(1, 3)
		c.between(900*ms, 1700*ms, "the return", not(c.fenced(3)))
		c.between(0, 300*ms, "degraded", c.degraded(3))
	})
}

func TestBrokenLinks(t *testing.T) {
	inCluster(t, 4, func(_ *testing.T, c *cluster) {
		c.set(func() { c.nodes[4].silentLeaders = []int32{2} })
		time.Sleep(500 * ms)
		c.set(func() { c.nodes[1].silentLeaders = []int32{2} })
		c.between(400*ms, 700*ms, "the broker with the most broken links is degraded", c.degraded(2))
		c.never(firstHold+time.Second, "another change", c.changed())
	})
}

// TestLeaseAloneDecides: without a second observer, for an earlier version, for too many at once, and when switched off.
func TestLeaseAloneDecides(t *testing.T) {
	for name, tc := range map[string]struct {
		size    int32
		prepare func(*cluster)
		lost    []int32
	}{
		"two nodes":       {2, func(*cluster) {}, []int32{2}},
		"earlier version": {3, func(c *cluster) { c.nodes[3].old = true }, []int32{3}},
		"switched off":    {3, func(c *cluster) { c.timeout = 0 }, []int32{3}},
		"three of six":    {6, func(*cluster) {}, []int32{2, 4, 6}},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, tc.size, func(t *testing.T, c *cluster) {
				c.set(func() { tc.prepare(c) })
				time.Sleep(300 * ms)
				for _, id := range tc.lost {
					c.lose(id)
				}
				c.never(4*time.Second, "a change", c.changed())
				if (name == "two nodes" || name == "switched off") && c.anyCutOff(1, tc.lost[0])() {
					t.Error("a broker that cannot be declared failed is cut off")
				}
			})
		})
	}
}

func TestSingleNodeSendsNothing(t *testing.T) {
	inCluster(t, 1, func(t *testing.T, c *cluster) {
		n := c.nodes[1]
		if busy := n.m.beat(t.Context(), n.c.Image(), n.m.timing(), 100*ms); busy || locked(c, &n.sent) != 0 || n.m.mayBeFailed() {
			t.Errorf("busy %v, sent %d", busy, n.sent)
		}
	})
}

func TestSwitchingOffUnfences(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		c.cut(3)
		c.between(0, 1100*ms, "the fence", c.fenced(3))
		c.set(func() { c.timeout = 0 })
		c.between(0, 200*ms, "the return", not(c.fenced(3)))
	})
}

// TestNeededBrokerReturnsDegraded: a broker that keeps its lease is better than no leader. It is not declared again.
func TestNeededBrokerReturnsDegraded(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		c.createTopic(3)
		c.cut(3)
		c.between(0, 1100*ms, "the fence", c.fenced(3))
		c.between(session-200*ms, session+1500*ms, "the partition has its leader again", c.leads(3))
		if !c.degraded(3)() {
			t.Error("the broker is not degraded")
		}
		c.never(5*time.Second, "another change", c.changed())
	})
}

// TestMarkOutlivesTheController: the next controller keeps the broker fenced although it never heard the broker.
func TestMarkOutlivesTheController(t *testing.T) {
	inCluster(t, 5, func(_ *testing.T, c *cluster) {
		c.cut(5)
		c.between(0, 1100*ms, "the fence", c.fenced(5))
		c.lose(1)
		c.between(0, 1100*ms, "the controller's fence", c.fenced(1))
		c.never(3*time.Second, "the return", not(c.fenced(5)))
		c.heal()
		c.between(0, 1300*ms, "the return", not(c.fenced(5)))
	})
}

// TestStalledWrite: a node that responds but cannot write is replaced, and learns that from the heartbeats.
func TestStalledWrite(t *testing.T) {
	for name, id := range map[string]int32{"controller": 1, "broker": 2} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, func(t *testing.T, c *cluster) {
				c.cutFromStore(id)
				c.nodes[id].c.SetDegraded(metadata.DegradedReplicas{All: metadata.Stalled})
				c.between(1300*ms, 1800*ms, "the fence", c.fenced(id))
				c.between(0, 600*ms, "replaced", func() bool { return locked(c, &c.nodes[id].conduct).Clients == CloseAll && c.anyCutOff(id)() })
				c.never(3*time.Second, "the return", not(c.fenced(id)))
				c.heal()
				c.between(0, 1300*ms, "the return", not(c.fenced(id)))
				if got := locked(c, &c.nodes[id].conduct); got.Clients != Serve {
					t.Errorf("%+v", got)
				}
				c.between(0, 300*ms, "writes need no confirmation", func() bool { return locked(c, &c.nodes[id].conduct) == Conduct{} })
			})
		})
	}
}

// TestExpiredSession: a node whose etcd member does not reach the etcd leader responds to all heartbeats, and is fenced without a declaration.
func TestExpiredSession(t *testing.T) {
	for name, id := range map[string]int32{"controller": 1, "broker": 2} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, 3, func(_ *testing.T, c *cluster) {
				replaced := func() bool { return locked(c, &c.nodes[id].conduct).Clients == CloseAll }
				c.cutFromStore(id)
				c.never(3*time.Second, "replaced during its session", replaced)
				c.expireSession(id)
				c.between(0, 3*time.Second, "the fence", c.fenced(id))
				c.between(0, 1500*ms, "replaced", replaced)
				c.never(3*time.Second, "the end of that condition", not(replaced))
				c.heal()
				c.between(0, session, "the return", not(c.fenced(id)))
				c.between(0, 400*ms, "the end of that condition", not(replaced))
			})
		})
	}
}

// TestOutdatedNeedsBothStalls: a broker sends its clients away only if it can neither serve them nor name the new leaders.
func TestOutdatedNeedsBothStalls(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		n := c.nodes[3]
		outdated := func() bool { return locked(c, &n.conduct).Clients == CloseAll }
		c.set(func() { n.diskStalled = true })
		c.never(time.Second, "outdated with current metadata", outdated)
		c.set(func() { n.diskStalled = false })
		c.cutFromStore(3)
		c.createTopic(1, 2)
		c.never(time.Second, "outdated with a sound disk", outdated)
		c.set(func() { n.diskStalled = true })
		c.between(0, 200*ms, "outdated", outdated)
		c.heal()
		c.between(0, 400*ms, "current again", not(outdated))
	})
}

// TestStoreStandsForAll: nobody is to blame, also if some nodes reach the store again a little sooner than others.
func TestStoreStandsForAll(t *testing.T) {
	inCluster(t, 3, func(_ *testing.T, c *cluster) {
		for id, n := range c.nodes {
			c.cutFromStore(id)
			n.c.SetDegraded(metadata.DegradedReplicas{All: metadata.DiskFull})
		}
		harmed := func() bool {
			img := c.image()
			return img.ControllerID() != 1 || img.Broker(2).Failed || img.Broker(3).Failed || c.anyCutOff(1, 2, 3)()
		}
		c.never(8*time.Second, "harm", harmed)
		c.set(func() { n := c.nodes[1]; n.writesHang, n.readsHang, n.watchHangs = false, false, false })
		c.never(700*ms, "harm", harmed)
		c.heal()
		c.never(2*time.Second, "harm", harmed)
	})
}

func TestLaggingWatchIsReopened(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		n := c.nodes[3]
		c.set(func() { n.watchHangs = true })
		c.createTopic(1, 2, 3)
		c.between(100*ms, 400*ms, "the topic at the lagging node", func() bool { return n.c.Image().Topic("t") != nil })
		time.Sleep(2 * time.Second)
		if lagging, other := locked(c, &n.reopened), locked(c, &c.nodes[2].reopened); lagging != 1 || other != 0 {
			t.Errorf("the lagging watch was reopened %d times, and another one %d times", lagging, other)
		}
	})
}

// TestOldHeartbeatProvesNothing: a frozen process finds a heartbeat in its socket when it wakes.
func TestOldHeartbeatProvesNothing(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, c *cluster) {
		m := c.nodes[3].m
		old := heartbeat{From: c.nodes[1].m.self, To: m.self, Fence: c.image().ControllerFence(), LimitMs: 1000, Echo: m.clock()}
		c.lose(3)
		time.Sleep(3 * time.Second)
		if m.handleHeartbeat(t.Context(), old); !m.mayBeFailed() {
			t.Error("the broker trusts its leadership")
		}
	})
}

func TestConductAllocatesNothing(t *testing.T) {
	m := NewMonitor(Options{Controller: new(controller.Controller)})
	m.deadline.Store(int64(time.Hour))
	if n := testing.AllocsPerRun(100, func() { m.Conduct() }); n != 0 {
		t.Errorf("%v allocations", n)
	}
}

// FuzzCalls: whatever a node sends, the handlers return.
func FuzzCalls(f *testing.F) {
	const self = `{"id":1,"incarnation":[1,0,0,0,0,0,0,0,0,0,0,0,0,0,0,0]}`
	f.Add([]byte(`{"name":"heartbeat","question":{"to":` + self + `,"fence":5,"limitMs":9223372036854775807,"echo":-1}}`))
	f.Add([]byte(`{"name":"observe","question":{"process":{"id":-1},"waitMs":-5}}`))
	f.Fuzz(func(t *testing.T, message []byte) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t)
			c.start(1, controller.Options{Incarnation: metadata.ID{1}})
			ctx, cancel := context.WithTimeout(t.Context(), 2*session)
			defer cancel()
			calls := rpc.New(1, nil)
			c.nodes[1].m.Register(calls)
			if calls.Answer(ctx, message); ctx.Err() != nil {
				t.Error("the handler waited for longer than a session")
			}
		})
	})
}
