package replication

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/rs/zerolog"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/diskwatch"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/vfs"
)

const stallTimeout = 5 * time.Second

func quietHealth(timeout time.Duration) *dirHealth {
	return newDirHealth(diskwatch.New(), dirEvents{
		timeout: func() time.Duration { return timeout }, full: func() bool { return false },
		probe: func() {}, stallChanged: func(bool) {}, onRecovery: func(bool) {},
	})
}

func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

func TestProbationDoublesWithRelapses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := quietHealth(stallTimeout)
		stall := func(want time.Duration) {
			t.Helper()
			call := h.Begin(diskwatch.Request)
			pass(2 * stallTimeout)
			call.End()
			if pass(want - time.Second); h.Stalled() || h.degradation() != metadata.OnProbation {
				t.Fatalf("just before %v of probes: %q, hangs: %v", want, h.degradation(), h.Stalled())
			}
			if pass(2 * time.Second); h.degradation() != metadata.Healthy {
				t.Fatalf("not recovered after %v", want)
			}
		}
		for _, seconds := range []time.Duration{30, 60, 120, 240, 480, 960, 1800, 1800} {
			stall(seconds * time.Second)
		}
		pass(relapseWithin)
		stall(firstProbation)
	})
}

// A replica loses its leaderships when it becomes degraded, and gets them back when it is healthy again.
func TestRepeatedStallsChangeLeadersRarely(t *testing.T) {
	for every, most := range map[time.Duration]int{10 * time.Second: 1, time.Minute: 5} {
		synctest.Test(t, func(t *testing.T) {
			h := quietHealth(stallTimeout)
			defer h.close()
			changes, wasHealthy := 0, true
			watchFor := func(d time.Duration) {
				for range d / diskwatch.LookEvery {
					if pass(diskwatch.LookEvery); (h.degradation() == metadata.Healthy) != wasHealthy {
						changes, wasHealthy = changes+1, !wasHealthy
					}
				}
			}
			for range 10 * time.Minute / every {
				c := h.Begin(diskwatch.Request)
				watchFor(6 * time.Second)
				c.End()
				watchFor(every - 6*time.Second)
			}
			if changes == 0 || changes > most {
				t.Errorf("a stall every %v: %d changes", every, changes)
			}
		})
	}
}

// reports keeps what a manager tells of its degraded replicas.
type reports struct {
	mu     sync.Mutex
	last   metadata.DegradedReplicas
	stalls int
}

func (r *reports) get() (metadata.DegradedReplicas, int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.last, r.stalls
}

func reportingWorld(t *testing.T, dirs ...string) (*world, *vfs.Faulty, *reports) {
	faulty, told := vfs.NewFaulty(vfs.NewMem(), nil), &reports{}
	logs := disk{fs: faulty, dirs: dirs}.open(t)
	w := &world{tb: t, img: metadata.Empty(), m: New(Options{
		Logs: logs, NodeID: 1, Config: config.Defaults(), Now: time.Now, Log: zerolog.Nop(),
		Degraded: func(d metadata.DegradedReplicas) { told.mu.Lock(); told.last = d; told.mu.Unlock() },
		Stalled:  func() { told.mu.Lock(); told.stalls++; told.mu.Unlock() },
	})}
	t.Cleanup(func() { w.m.Close(); closeLogs(t, logs) })
	return w, faulty, told
}

func TestStalledDirectoryIsReportedAndRejectsRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, faulty, told := reportingWorld(t, "/a", "/b")
		topic := testTopic{name: "t", n: 1, partitions: 2, replicas: []int32{1, 2}}
		w.set(topic)
		bad, good := w.find("t", 0), w.find("t", 1)
		produce(t, bad, 1)
		synctest.Wait() // for its sync
		_, release := hang(faulty, bad.dir(), vfs.OpWrite, ".log")
		go func() {
			if _, err := bad.Append(batchOf(1, "v"), AppendOptions{Acks: -1, Version: 13}); err != nil {
				t.Error(err)
			}
		}()
		pass(stallTimeout + 2*diskwatch.LookEvery)

		want := metadata.DegradedReplicas{Some: map[metadata.Degradation]metadata.Replicas{metadata.Stalled: {topic.id(): {0}}}}
		if got, stalls := told.get(); !got.Equal(want) || stalls != 1 || !w.m.Stalled() {
			t.Errorf("reported %+v after %d stalls", got, stalls)
		}
		_, lookup := w.m.Partition("t", 0)
		_, write := bad.Append(batchOf(1, "v"), AppendOptions{Acks: 1, Version: 13})
		_, read := bad.Read(from(0))
		if slices.ContainsFunc([]error{lookup, write, read}, func(err error) bool { return !errors.Is(err, kerr.NotLeaderForPartition) }) {
			t.Errorf("lookup: %v, write: %v, read: %v", lookup, write, read)
		}
		if r, counts := bad.Report(), w.m.DegradedReplicas(); r.End != metadata.NoLog || counts[metadata.Stalled] != 1 || w.m.Stats().Partitions != 2 {
			t.Errorf("report %+v, counts %v", r, counts)
		}
		produce(t, good, 1)

		release()
		pass(time.Second)
		produce(t, w.find("t", 0), 1) // it may be the only replica that can lead
		if got, _ := told.get(); !got.Equal(want) || w.m.Stalled() {
			t.Errorf("before the first probe: %+v", got)
		}
		pass(probeEvery)
		want.Some = map[metadata.Degradation]metadata.Replicas{metadata.OnProbation: {topic.id(): {0}}}
		if got, _ := told.get(); !got.Equal(want) {
			t.Errorf("during the probes: %+v", got)
		}
		pass(firstProbation)
		if got, _ := told.get(); got.Worst() != metadata.Healthy {
			t.Errorf("after the probes: %+v", got)
		}
	})
}

func TestHangingSyncIsAStall(t *testing.T) {
	for file, recordBytes := range map[string]int{"gregor.journal.a": 1, ".log": 300 << 10} {
		synctest.Test(t, func(t *testing.T) {
			w, faulty, _ := reportingWorld(t, "/a")
			w.set(testTopic{name: "t", n: 1, partitions: 1, replicas: []int32{1}})
			p := w.find("t", 0)
			produce(t, p, 1)
			synctest.Wait()
			_, release := hang(faulty, "/a", vfs.OpSync, file)
			if _, err := p.Append(batchOf(1, strings.Repeat("v", recordBytes)), AppendOptions{Acks: 1, Version: 13}); err != nil {
				t.Fatal(err)
			}
			if pass(stallTimeout + 2*diskwatch.LookEvery); !w.m.Stalled() || p.highWatermark() != 1 {
				t.Errorf("while %s hangs: stalled %t, high watermark %d", file, w.m.Stalled(), p.highWatermark())
			}
			release()
			if pass(time.Second); w.m.Stalled() || p.highWatermark() != 2 {
				t.Errorf("after the sync of %s: stalled %t, high watermark %d", file, w.m.Stalled(), p.highWatermark())
			}
		})
	}
}

// A fetch session keeps its replicas, and so bypasses the lookup. The change of leaders that follows a stall
// waits for the append that hangs, and keeps all readers of the role out meanwhile.
func TestStalledReplicaRejectsAFetchWithoutItsLock(t *testing.T) {
	p, h := ledBy1(t, 1, 2), quietHealth(0)
	p.dirHealth.Store(h)
	h.rejects.Store(true)
	p.role.Lock()
	defer p.role.Unlock()
	_, err := p.Read(from(0))
	if _, epoch := p.Leader(); !errors.Is(err, kerr.NotLeaderForPartition) || p.Gone() != nil || epoch != NoEpoch {
		t.Errorf("%v, in epoch %d", err, epoch)
	}
}

func TestHangingMetadataChangeIsAStallAndAHangingProbeDelaysTheRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, faulty, told := reportingWorld(t, "/a")
		expect := func(when string, reason metadata.Degradation, stalls int) {
			t.Helper()
			if got, n := told.get(); !got.Equal(metadata.DegradedReplicas{All: reason}) || n != stalls {
				t.Fatalf("%s: %+v after %d stalls", when, got, n)
			}
		}
		_, release := hang(faulty, "/a", vfs.OpMkdir, "")
		w.set(topicT)
		pass(stallTimeout)
		expect("the creation of a log hangs", metadata.Stalled, 1)
		release()
		_, release = hang(faulty, "/a", vfs.OpSync, ".probe")
		pass(2 * firstProbation)
		expect("a probe hangs", metadata.Stalled, 1)
		release()
		pass(firstProbation + 2*time.Second)
		expect("recovered", metadata.Healthy, 1)
	})
}
