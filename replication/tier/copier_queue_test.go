package tier

import (
	"context"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

var quietTopic = metadata.ID{2}

// addQuietTopic creates a tiered topic, and returns a function that gives each of its partitions a record whose copy is due.
func (l *copyLab) addQuietTopic(partitions int) (produce func()) {
	for n := range partitions {
		l.put(fmt.Sprint("parts/", metadata.FormatID(quietTopic), "/", n), map[string]any{"leader": 1, "replicas": []int32{1}, "isr": []int32{1}})
	}
	l.put("topics/quiet", map[string]any{"id": metadata.FormatID(quietTopic), "partitions": partitions, "configs": pairs(tieredTopic + "local.retention.ms=1")})
	l.wait(3 * scanEvery)
	return func() {
		for n := range partitions {
			p, err := l.partitions.PartitionByID(quietTopic, int32(n))
			l.must(err)
			batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{}})
			_, err = p.Append(batch, replication.AppendOptions{Acks: -1, Version: 9})
			l.must(err)
		}
	}
}

func (l *copyLab) quietObjects() int { return int(l.copier.Stats().Topics["quiet"].Objects) }

func TestQuietPartitionsDoNotHoldUpABusyOne(t *testing.T) {
	partitions := testutil.Size(300, 5000)
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		const latency = 50 * time.Millisecond
		produceQuietly := l.addQuietTopic(partitions)
		l.store.SetLatency(latency)
		produceQuietly()
		for l.quietObjects() == 0 {
			l.wait(latency)
		}
		began := time.Now()
		l.produce(15)
		l.copier.Wake(l.p)
		if l.wait(4 * latency); l.key().End != 15 || l.quietObjects() == partitions {
			t.Errorf("the busy partition has the key %+v after %d quiet ones", l.key(), l.quietObjects())
		}
		for l.quietObjects() < partitions {
			l.wait(latency)
		}
		if perSecond := float64(partitions) / time.Since(began).Seconds(); perSecond < 400 {
			t.Errorf("%.0f objects a second", perSecond)
		}

		// The list, the upload, and the confirmation.
		l.wait(time.Second)
		l.produce(10)
		l.copier.Wake(l.p)
		if l.wait(3 * latency); l.key().End != 25 {
			t.Errorf("after three requests in turn, the key is %+v", l.key())
		}
	})
}

func TestLargeBacklogsDoNotStarveASmallOne(t *testing.T) {
	q, now := newQueue(nil, 3), time.Now()
	for range 100 {
		q.offer(nil, new(task), 100*object.MaxBytes, now)
	}
	small := new(task)
	q.offer(nil, small, 1, now)
	for round := 0; ; round++ {
		q.inTurn, q.byBacklog = object.MaxBytes, 3*object.MaxBytes
		var ran []*task
		for next, budget := q.take(now); budget != nil; next, budget = q.take(now) {
			if *budget, ran = *budget-next.task.weight(), append(ran, next.task); next.task == small {
				return
			}
		}
		if len(ran) != 4 || round > 100 {
			t.Fatalf("%d tasks run in round %d", len(ran), round)
		}
		for _, again := range ran {
			again.busy = false
			q.offer(nil, again, again.backlog, now)
		}
	}
}

func TestUploadsThatHangTakeNoBudget(t *testing.T) {
	for hang, want := range map[bool]int{false: 4, true: 14} {
		withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
			q := newQueue(func(ctx context.Context, part *partition) (bool, error) {
				if !hang {
					part.activity.begin()
				}
				<-ctx.Done()
				return false, nil
			}, 3)
			q.mostStalled = 10
			for range 20 {
				q.offer(&partition{p: l.p}, new(task), object.MaxBytes, time.Now())
			}
			ctx, cancel := context.WithCancel(t.Context())
			go l.copier.serve(ctx, q)
			if l.wait(20 * time.Second); q.running != want {
				t.Errorf("%d tasks run, want %d", q.running, want)
			}
			cancel()
			if l.wait(time.Second); q.stalled != 0 || q.inTurn+q.byBacklog != 4*object.MaxBytes {
				t.Errorf("after all tasks, the queue is %+v", q)
			}
		})
	}
}

func TestOnlyAFailureOfTheWholeBucketPausesOtherPartitions(t *testing.T) {
	partitions := testutil.Size(30, 100)
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		produceQuietly := l.addQuietTopic(partitions)
		l.store.SetRule(func(c remote.Call) remote.Fault {
			if strings.Contains(c.Name, metadata.FormatID(quietTopic)) {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		produceQuietly()
		l.wait(time.Minute)
		l.produce(15)
		l.wait(3 * scanEvery)
		l.expect(0, 15, 0)

		l.store.Fail(remote.Unavailable)
		l.wait(time.Minute)
		before := l.copier.Stats().All.Errors
		if l.wait(3 * time.Minute); l.copier.Stats().All.Errors-before > 7 {
			t.Errorf("%d attempts in three minutes of an outage", l.copier.Stats().All.Errors-before)
		}
		l.store.Fail(remote.NoFault)
		if l.wait(recovery); l.quietObjects() != partitions {
			t.Errorf("%d partitions were copied after the outage", l.quietObjects())
		}
	})
}

func TestThrottledUploadsLeaveTheStoreToOthers(t *testing.T) {
	withCopier(t, "remote.log.manager.copy.max.bytes.per.second=1", tieredTopic, func(t *testing.T, l *copyLab) {
		l.addQuietTopic(2 * remote.Slots)()
		l.wait(l.copier.interval + 5*time.Second)
		began := time.Now()
		l.must(l.copier.o.Store.Put(t.Context(), "bundle", remote.Bytes([]byte{1}), 1))
		if puts := l.store.Count(remote.OpPut); time.Since(began) > time.Second || puts < remote.Slots/2 {
			t.Errorf("an upload took %v beside %d others", time.Since(began), puts)
		}
	})
}

func TestUploadsThatNeverEndHoldUpOnlyTheirOwnDirectory(t *testing.T) {
	withCopier(t, "log.dirs=/d,/e", tieredTopic, func(t *testing.T, l *copyLab) {
		const partitions = 2 * remote.Slots
		produceQuietly := l.addQuietTopic(partitions)
		hanging := map[string]bool{}
		for n := range int32(partitions) {
			p, err := l.partitions.PartitionByID(quietTopic, n)
			l.must(err)
			hanging[object.Folder(labCluster, quietTopic, n)] = p.LogDir() != l.p.LogDir()
		}
		l.store.SetRule(func(c remote.Call) remote.Fault {
			if folder, _ := path.Split(c.Name); c.Op == remote.OpPut && hanging[folder] {
				return remote.NoAnswer
			}
			return remote.NoFault
		})
		produceQuietly()
		for l.quietObjects() == 0 {
			l.wait(scanEvery)
		}
		l.wait(5 * time.Second)
		l.produce(15)
		l.wait(5 * time.Second)
		l.expect(0, 15, 0)
	})
}

func TestAStoredObjectIsKeptForTheNextAttempt(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.wait(3 * scanEvery)
		l.failController(kerr.NotController)
		l.store.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpGet && strings.HasPrefix(c.Name, l.folder()) {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		l.produce(15)
		l.wait(30 * time.Second)
		l.store.Fail(remote.NoFault)
		l.wait(2 * time.Minute)
		l.expect(0, 0, 0)
		l.failController(nil)
		l.wait(recovery)
		if l.expect(0, 15, 0); l.copier.Stats().All.Objects != 1 {
			t.Errorf("%d objects were stored", l.copier.Stats().All.Objects)
		}
	})
}

// A gateway reports an error although the store has the object.
func TestAFailedUploadIsRepeatedUnderItsName(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.store.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut && strings.HasPrefix(c.Name, l.folder()) {
				return remote.ResponseLost
			}
			return remote.NoFault
		})
		for range 3 {
			l.produce(15)
			l.wait(time.Minute)
		}
		if stored, err := l.memory.List(t.Context(), l.folder(), "", 100); err != nil || len(stored) != 1 || l.key().End != 0 {
			t.Errorf("the key %+v has the folder %v: %v", l.key(), stored, err)
		}
		l.store.Fail(remote.NoFault)
		l.wait(recovery)
		l.expect(0, 45, 0)
	})
}

func TestTheFirstUploadHasAKeyAndEndsWithItsTopic(t *testing.T) {
	for _, topic := range []string{"", compactedTopic} {
		withCopier(t, backupOn+" remote.log.manager.copy.max.bytes.per.second=100", topic, func(t *testing.T, l *copyLab) {
			l.store.SetRule(func(c remote.Call) remote.Fault {
				if c.Op == remote.OpPut && strings.HasPrefix(c.Name, l.folder()) && l.key().Folder != labTopic {
					t.Errorf("no key names the folder of %s", c.Name)
				}
				return remote.NoFault
			})
			l.produce(15)
			l.wait(10 * time.Second)
			l.mu.Lock()
			l.apply(metadata.Event{Deleted: true, KV: metadata.KV{Key: "topics/t", ModRevision: l.img.Revision + 1}})
			l.mu.Unlock()
			l.wait(recovery)
			stored, err := l.memory.List(t.Context(), l.folder(), "", 1)
			if puts := l.store.Count(remote.OpPut); err != nil || len(stored) > 0 || puts != 2 {
				t.Errorf("the folder has %v after %d uploads: %v", stored, puts, err)
			}
		})
	}
}

func TestUploadsFollowTheMemoryAndKafkasSetting(t *testing.T) {
	for _, tc := range []struct {
		memory  int64
		threads string
		dirs    []string
		want    int
	}{
		{256 << 20, "", []string{"/a"}, 4},
		{32 << 30, "", []string{"/a"}, 12},
		{32 << 30, "", []string{"/a", "/b", "/c", "/d"}, 4},
		{32 << 30, "2", []string{"/a"}, 12},
		{256 << 20, "20", []string{"/a"}, 20},
		{32 << 30, "100", []string{"/a", "/b"}, 16},
	} {
		var lines []config.Line
		if tc.threads != "" {
			lines = append(lines, config.Line{Key: "remote.log.manager.copier.thread.pool.size", Value: tc.threads})
		}
		values, _, err := config.Build(config.Source{Name: "test", Lines: lines})
		if err != nil {
			t.Fatal(err)
		}
		q := NewCopier(CopierOptions{Config: values, Dirs: tc.dirs, MemoryLimit: tc.memory}).dirs["/a"].uploads
		q.resize()
		if got := int((q.inTurn + q.byBacklog) / object.MaxBytes); got != tc.want {
			t.Errorf("%+v: a directory uploads %d objects at once", tc, got)
		}
	}
}
