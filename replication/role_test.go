package replication

import (
	"errors"
	"reflect"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// busyLeader is broker 1 in leader epoch 2, with a value in every field of its leadership except those for mirror topics.
type busyLeader struct {
	*Partition
	change   metadata.ISRChange
	produce  ProduceWait
	deletion *LowWatermarkWait
}

func newBusyLeader(t *testing.T) *busyLeader {
	t.Helper()
	b := &busyLeader{Partition: ledBy1(t, 1)}
	produce(t, b.Partition, 2)
	b.env.holds = new(holdState)
	b.env.holds.current.Store(&Hold{number: 1})
	b.env.holds.load().released.Store(true)
	mustAssign(t, b.Partition, 1, 2, 1)
	if _, err := b.assign(assignment{leader: 1, leaderEpoch: 2, partitionEpoch: 3, replicas: []int32{2, 1, 3, 4}, isr: []int32{1, 2}, givingBack: true}); err != nil {
		t.Fatal(err)
	}
	mustFollow(t, b.Partition, 3, 2)
	b.change, _ = b.proposal() // adds broker 3, and begins the handover to broker 2
	mustFollow(t, b.Partition, 4, 2)
	b.leadership.Load().handover.sealedUntilMs = 1 // the seal has lapsed
	b.produce.Add(b.Partition, produce(t, b.Partition, 1).LastOffset+1)
	var err error
	if b.deletion, err = b.DeleteRecords(1); err != nil {
		t.Fatal(err)
	}
	b.env.holds.current.Store(nil)

	l := b.leadership.Load()
	l.wantedStart, l.syncedTo = 1, 1
	l.truncatedTo.Store(new(int64(1)))
	l.directTo.Store(1)
	for field, value := range reflect.ValueOf(l).Elem().Fields() {
		if value.IsZero() {
			t.Fatalf("give leadership.%s a value here, so that the tests see whether it is dropped", field.Name)
		}
	}
	if !b.NeedsConfirmation() || l.acks.head == nil || len(l.lows) == 0 {
		t.Fatalf("the leader is not busy: %+v, %+v", l, l.tenure)
	}
	return b
}

// wantNewLeadership fails unless the leadership equals that of a replica which has led in no earlier epoch.
func (b *busyLeader) wantNewLeadership(t *testing.T, replicas ...int32) {
	t.Helper()
	first := newPartition(b.env, b.topic, b.id, b.index, false, b.log.Load(), nil)
	mustAssign(t, first, 1, b.LeaderEpoch(), replicas...)
	got, want := *b.leadership.Load(), *first.leadership.Load()
	got.Partition, got.tenure, want.Partition, want.tenure = nil, nil, nil, nil
	if !reflect.DeepEqual(got, want) {
		t.Errorf("the leadership is %+v, want %+v", got, want)
	}
	if b.NeedsConfirmation() || b.following.Load() != nil {
		t.Errorf("acks=1 waits: %v, following: %+v", b.NeedsConfirmation(), b.following.Load())
	}
	b.committed(b.change, metadata.ISRResult{LeaderEpoch: b.LeaderEpoch(), PartitionEpoch: 100, ISR: []int32{1}})
	if s := b.Snapshot(); len(s.ISR) != len(replicas) {
		t.Errorf("the response to an earlier leadership changed the ISR to %v", s.ISR)
	}
}

func TestNothingOfALeadershipSurvivesAResignation(t *testing.T) {
	for name, successor := range map[string]int32{"another leader": 2, "no leader": metadata.NoLeader} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBusyLeader(t)
				mustAssign(t, b.Partition, successor, 5, 1, 2, 3)
				if l := b.leadership.Load(); l != nil {
					t.Errorf("a follower has the leadership %+v", l)
				}
				b.produce.Wait(t.Context(), time.Hour)
				_, err := b.deletion.Wait(t.Context())
				if !errors.Is(b.produce.Err(0), kerr.NotLeaderForPartition) || !errors.Is(err, kerr.NotLeaderForPartition) {
					t.Errorf("Produce: %v, DeleteRecords: %v", b.produce.Err(0), err)
				}
				mustAssign(t, b.Partition, 1, 6, 1, 2, 3)
				b.wantNewLeadership(t, 1, 2, 3)
				if got := b.leadership.Load().tenure; !reflect.DeepEqual(got, new(tenure)) {
					t.Errorf("the tenure begins with %+v", got)
				}
			})
		})
	}
}

// A produce request appends to one partition, and then hangs on another disk before it begins to wait.
func TestLateWaitAcknowledgesOnlyWithinItsTenure(t *testing.T) {
	for between, want := range map[int32]error{1: nil, 2: kerr.NotLeaderForPartition} {
		p := ledBy1(t, 1, 2)
		records, err := p.Check(batchOf(1, "v"), AppendOptions{Acks: -1, Version: 13})
		if err != nil {
			t.Fatal(err)
		}
		res, err := p.AppendChecked(&records)
		if err != nil {
			t.Fatal(err)
		}
		mustAssign(t, p, between, 2, 1, 2) // broker 2 as the leader may replace the record
		mustAssign(t, p, 1, 3, 1)
		if waits := records.Appended(p, res).NeedsConfirmation(); waits != (want != nil) {
			t.Errorf("with broker %d as the leader in between, acks=1 waits: %v", between, waits)
		}
		var wait ProduceWait
		part := wait.AddAppended(records.Appended(p, res))
		if wait.Wait(t.Context(), time.Minute); !errors.Is(wait.Err(part), want) {
			t.Errorf("with broker %d as the leader in between: %v, want %v", between, wait.Err(part), want)
		}
	}
}

func TestOnlyTheTenureSurvivesAReelection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBusyLeader(t)
		mustAssign(t, b.Partition, 1, 5, 1, 2, 3)
		b.wantNewLeadership(t, 1, 2, 3)
		if led, _ := b.Led(); led.WantedStart != 1 || led.CutTo != 1 {
			t.Errorf("the copier sees %+v", led)
		}
		for _, id := range []int32{2, 3} {
			res, err := b.Read(ReadOptions{Offset: 3, LogStart: 1, ReplicaID: id, CurrentLeaderEpoch: 5, LastFetchedEpoch: NoEpoch, BrokerEpoch: 7})
			if err != nil {
				t.Fatal(err)
			}
			res.Slice.Release()
		}
		b.produce.Wait(t.Context(), time.Hour)
		if low, err := b.deletion.Wait(t.Context()); b.produce.Err(0) != nil || err != nil || low != 1 {
			t.Errorf("Produce: %v, DeleteRecords: %d, %v", b.produce.Err(0), low, err)
		}
	})
}

// Timers, the controller's responses, the copier and waiting requests all call a partition whose leadership may have ended.
func TestLateCallsLeaveTheNextRoleAlone(t *testing.T) {
	for name, end := range map[string]func(t *testing.T, p *Partition){
		"follower": func(t *testing.T, p *Partition) { mustAssign(t, p, 2, 5, 1, 2) },
		"deleted":  func(_ *testing.T, p *Partition) { p.retire(kerr.UnknownTopicOrPartition) },
		"offline": func(t *testing.T, p *Partition) {
			p.role.Lock()
			p.goOffline(errors.New("the epoch cannot be stored"))
			p.role.Unlock()
			mustAssign(t, p, 1, 5, 1, 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b := newBusyLeader(t)
				b.env.alone, b.env.isolated = func() bool { return true }, func() bool { return true }
				end(t, b.Partition)
				mark := b.highWatermark()

				time.Sleep(time.Minute) // for advanceAgain
				b.awaitsMetadata(b.change)
				b.rolledBack(b.change)
				b.committed(b.change, metadata.ISRResult{LeaderEpoch: 2, PartitionEpoch: 4, ISR: []int32{1}})
				b.ForgetCut(1)
				b.reconsider()
				b.resumeAfterStall()
				b.abandoned()
				b.deletion.leadership.dropLow(b.deletion)
				b.giveUp(b.produce.parts[0].ack, kerr.RequestTimedOut)
				b.diskFailed()
				if _, asks := b.proposal(); asks || b.highWatermark() != mark || b.syncsBacklog(3) {
					t.Errorf("proposes: %v, the high watermark went from %d to %d", asks, mark, b.highWatermark())
				}
			})
		})
	}
}

func TestFollowingLastsOneLeaderEpoch(t *testing.T) {
	p := ledBy1(t, 1, 2, 3)
	changes := int32(1)
	backlogUnder := func(leader, epoch int32) *backlog {
		t.Helper()
		changes++
		a := assignment{leader: leader, leaderEpoch: epoch, partitionEpoch: changes, replicas: []int32{1, 2, 3}, isr: []int32{leader}, reassigning: true}
		if _, err := p.assign(a); err != nil {
			t.Fatal(err)
		}
		if f := p.following.Load(); f != nil {
			return f.backlog.Load()
		}
		return nil
	}
	first := backlogUnder(2, 2)
	if err := p.take(2, 0, &Fetched{HighWatermark: 3}); err != nil {
		t.Fatal(err)
	}
	if same := backlogUnder(2, 2); same != first || same.leadersMark != 3 {
		t.Errorf("a change of the ISR replaced the backlog with %+v", same)
	}
	if next := backlogUnder(3, 3); next.leadersMark != Unknown {
		t.Errorf("the next leader's follower has the backlog %+v", next)
	}
	if leader, ok := p.Successor(time.Hour); !ok || leader != 3 {
		t.Errorf("the resignation was forgotten with the first successor: %d, %v", leader, ok)
	}
	p.SendAway()
	backlogUnder(2, 4)
	if _, ok := p.Successor(time.Hour); ok {
		t.Error("a batch may overtake the batch that was sent away")
	}
	if left := backlogUnder(1, 5); left != nil {
		t.Errorf("the leader has the backlog %+v", left)
	}
	backlogUnder(2, 6)
	if _, ok := p.Successor(time.Hour); !ok {
		t.Error("SendAway outlived its resignation")
	}
}

func TestWhatAShadowKnowsOfTheSourceLastsOneTenure(t *testing.T) {
	s := newShadow(t, 1)
	s.mustGet(5, 3)
	if s.become(metadata.LinkShadow, 1001); s.status().SourceEnd != 3 {
		t.Errorf("after a new epoch: %+v", s.status())
	}
	s.changes++
	if _, err := s.assign(assignment{leader: 2, leaderEpoch: 1002, partitionEpoch: s.changes, replicas: []int32{1, 2}, isr: []int32{2}, link: s.state.link}); err != nil {
		t.Fatal(err)
	}
	if s.become(metadata.LinkShadow, 1003); s.status().SourceEnd != Unknown {
		t.Errorf("after another leader: %+v", s.status())
	}
}
