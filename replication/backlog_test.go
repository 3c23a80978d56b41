package replication

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// movingTo1 is a partition with one replica on broker 2, which a reassignment moves to broker 1.
var movingTo1 = testTopic{
	name: "t", n: 1, epoch: 2, partitions: 1,
	replicas: []int32{2, 1}, isr: []int32{2}, adding: []int32{1}, removing: []int32{2},
}

// moveLab has a real leader on broker 2, and a real follower on broker 1 whose disk can lose power. It is the follower's Leader.
type moveLab struct {
	*world
	t      *testing.T
	leader *Partition
	mem    *vfs.Mem
	// syncTime is how long each fsync of the follower takes, and syncs counts them.
	syncTime, syncs atomic.Int64
	// proposed is closed by the fetch after which the leader proposes the follower for the ISR. atProposal is the follower's disk
	// after power cuts at that moment.
	proposed   chan struct{}
	atProposal []*vfs.Mem
	stop       func()
}

const oldRecords = 300

func newMoveLab(t *testing.T, topic testTopic) *moveLab {
	l := &moveLab{t: t, mem: vfs.NewMem(), leader: ledBy1(t, 1), proposed: make(chan struct{})}
	for range oldRecords / 10 {
		produce(t, l.leader, 10)
	}
	l.leader.env.nodeID = 2
	if _, err := l.leader.assign(assignment{leader: 2, leaderEpoch: 2, partitionEpoch: 2, replicas: topic.replicas, isr: topic.inSync()}); err != nil {
		t.Fatal(err)
	}
	logs := disk{fs: vfs.NewFaulty(l.mem, l.slowSync), dirs: []string{"/d"}}.open(t)
	l.world = newWorld(t, logs)
	l.set(topic)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	f := newFetcher(l, fetchConfig{maxBytes: 1000, maxWait: time.Second, backoff: time.Second}, func() int64 { return 7 }, zerolog.Nop())
	f.follow(l.find("t", 0), 2)
	running.Go(func() { f.run(ctx) })
	// In place of Manager.Start, whose duties would wait for a slow fsync on a mutex, and so stop the simulated time.
	running.Go(func() {
		for tick := time.Tick(tickOfMoveLab); ctx.Err() == nil; <-tick {
			logs.AwaitIdle()
		}
	})
	l.stop = func() {
		cancel()
		running.Wait()
		closeLogs(t, logs)
	}
	return l
}

const tickOfMoveLab = 20 * time.Millisecond

func (l *moveLab) slowSync(op vfs.Op) *vfs.Fault {
	if op.Kind != vfs.OpSync && op.Kind != vfs.OpSyncDir {
		return nil
	}
	l.syncs.Add(1)
	done := make(chan struct{})
	time.AfterFunc(time.Duration(l.syncTime.Load()), func() { close(done) })
	return &vfs.Fault{Until: done}
}

func (l *moveLab) Fetch(_ context.Context, req *FetchRequest, resp *FetchResponse) error {
	<-time.After(tickOfMoveLab / 4)
	at := req.Partitions[0]
	read := from(at.Offset)
	read.ReplicaID, read.BrokerEpoch, read.CurrentLeaderEpoch, read.MaxBytes = 1, 7, at.LeaderEpoch, int(at.MaxBytes)
	res, err := l.leader.Read(read)
	if err != nil {
		return err
	}
	defer res.Slice.Release()
	if l.atProposal == nil && l.leader.mayPropose() {
		l.atProposal = l.powerCuts()
		close(l.proposed)
	}
	records, err := res.Slice.AppendTo(nil)
	*resp = FetchResponse{Partitions: []Fetched{{PartitionID: at.PartitionID, HighWatermark: res.HighWatermark, Records: records}}}
	return err
}

func (l *moveLab) Bounds(context.Context, BoundsRequest) (start, end int64, err error) {
	s := l.leader.Snapshot()
	return s.LogStart, s.LogEnd, nil
}

func (l *moveLab) Close() {}

func (l *moveLab) powerCuts() (disks []*vfs.Mem) {
	for seed := range uint64(8) {
		disks = append(disks, l.mem.CrashClone(seed))
	}
	return disks
}

func (l *moveLab) expectRecords(disks []*vfs.Mem, want int64) {
	l.t.Helper()
	for seed, mem := range disks {
		logs, end := disk{fs: mem, dirs: []string{"/d"}}.open(l.t), int64(0)
		if log := logs.Log(storage.TopicPartition{Topic: "t"}); log != nil {
			end = log.LogEndOffset()
		}
		if closeLogs(l.t, logs); end < want {
			l.t.Errorf("power cut %d leaves %d of %d records", seed, end, want)
		}
	}
}

// write appends a record every 100 ms, until done is closed or the time is over. It returns the time for which the high watermark
// was behind.
func (l *moveLab) write(done <-chan struct{}, limit time.Duration) (delay time.Duration) {
	const every = 100 * time.Millisecond
	for range limit / every {
		end := produce(l.t, l.leader, 1).LastOffset + 1
		select {
		case <-done:
			return delay
		case <-time.After(every):
		}
		if l.leader.highWatermark() < end {
			delay += every
		}
	}
	return delay
}

func (l *moveLab) awaitProposal() {
	l.t.Helper()
	select {
	case <-l.proposed:
	case <-time.After(time.Second):
		l.t.Fatal("the follower is not proposed for the ISR")
	}
}

// The proposal ends the move, and the old replica is deleted.
func TestCopyIsDurableBeforeItsMoveEnds(t *testing.T) {
	awaited := movingTo1
	awaited.adding = nil // the replication factor is lowered, and the replica that stays is out of sync
	for name, topic := range map[string]testTopic{"a new replica": movingTo1, "a replica that stays": awaited} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newMoveLab(t, topic)
				defer l.stop()
				l.awaitProposal()
				l.expectRecords(l.atProposal, oldRecords)
			})
		})
	}
}

func TestMoveOfABusyPartitionEndsOnASlowDisk(t *testing.T) {
	for _, fsync := range []time.Duration{time.Millisecond, 300 * time.Millisecond, 3 * time.Second, 40 * time.Second} {
		t.Run(fsync.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l := newMoveLab(t, movingTo1)
				defer l.stop()
				l.syncTime.Store(int64(fsync))
				if delay := l.write(l.proposed, 10*fsync+5*time.Second); delay > joinWaitMs*time.Millisecond {
					t.Errorf("the producer has waited for %v", delay)
				}
				l.awaitProposal()
				// The first sync is the long one, because it creates the files. The records that came during it are durable too.
				young := int64((fsync*3/2 + 2*time.Second) / (100 * time.Millisecond))
				l.expectRecords(l.atProposal, max(oldRecords, l.leader.Snapshot().LogEnd-young))
			})
		})
	}
}

// The new replica is in the ISR, and the move waits for something else.
func TestInSyncFollowerSyncsOnlyWhenAReplicaIsDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newMoveLab(t, movingTo1)
		defer l.stop()
		l.awaitProposal()
		if _, proposes := l.leader.proposal(); !proposes {
			t.Fatal("no proposal")
		}
		before := l.syncs.Load()
		if l.write(nil, 40*time.Second); l.syncs.Load() != before {
			t.Errorf("%d fsyncs of a follower that is in sync", l.syncs.Load()-before)
		}
		l.set(testTopic{name: "t", n: 1, epoch: 3, partitions: 1, replicas: []int32{1}})
		<-time.After(2 * tickOfMoveLab)
		l.expectRecords(l.powerCuts(), l.leader.Snapshot().LogEnd)
	})
}

// A broker that returns has thousands of partitions to catch up on, and no replica is deleted for them.
func TestFollowerJoinsWithoutASyncIfNothingMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		topic := movingTo1
		topic.adding, topic.removing = nil, nil
		l := newMoveLab(t, topic)
		defer l.stop()
		before := l.syncs.Load()
		if l.awaitProposal(); l.syncs.Load() != before {
			t.Errorf("%d fsyncs", l.syncs.Load()-before)
		}
	})
}

// A node starts the background work of its logs after its fetchers.
func TestSyncThatIsAskedForDuringTheStartIsMade(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		logs := newDisk(t).open(t)
		defer closeLogs(t, logs)
		w := newWorld(t, logs)
		w.set(movingTo1)
		p := w.find("t", 0)
		if err := p.take(2, 0, &Fetched{HighWatermark: 3, Records: leadersBatch(t, 0, 3)}); err != nil || !p.syncsBacklog(3) {
			t.Fatalf("the follower does not wait for a sync (%v)", err)
		}
		logs.Start()
		if synctest.Wait(); p.syncsBacklog(3) {
			t.Error("the follower still waits")
		}
	})
}
