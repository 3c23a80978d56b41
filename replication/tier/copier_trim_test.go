package tier

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// shortKeep makes Copier.longestWait one minute.
const shortKeep = " remote.storage.keep.ms=240000"

func (l *copyLab) deleteRecords(before int64) {
	l.t.Helper()
	wait, err := l.p.DeleteRecords(before)
	l.must(err)
	_, err = wait.Wait(l.t.Context())
	l.must(err)
}

// cleanUp deletes the objects that no key from the present one on can need, and returns the lowest offset that the others have.
func (l *copyLab) cleanUp() (lowest int64) {
	l.t.Helper()
	key, ctx := l.key(), l.t.Context()
	chain := object.Chain{Store: l.memory, Folder: l.folder(), Key: &key}
	listing, err := chain.List(ctx)
	l.must(err)
	leftover, err := chain.Leftovers(ctx, listing)
	l.must(err)
	lowest = key.End
	for name, o := range listing {
		if leftover[name] {
			l.must(l.memory.Delete(ctx, o.Name))
			continue
		}
		ref, err := object.ReadRef(ctx, l.memory, l.folder(), name, o.Size)
		l.must(err)
		f, err := object.ReadFooter(ctx, l.memory, l.folder(), ref)
		l.must(err)
		lowest = min(lowest, f.Chunks[0].Offset)
	}
	return lowest
}

func TestErasedRecordsLeaveTheBucket(t *testing.T) {
	for name, c := range map[string]struct {
		broker, topic  string
		objects, again int64
	}{
		"the only object of a backup": {backupOn, "", 1, 1},
		"an older object of a backup": {backupOn, "", 3, 2},
		"a tiered partition":          {"", shortDisk, 3, 2},
		"many objects":                {"", shortDisk + "internal.segment.bytes=1100", testutil.Size[int64](10, object.GroupSize+3), testutil.Size[int64](2, 3)},
	} {
		t.Run(name, func(t *testing.T) {
			withCopier(t, c.broker+shortKeep, c.topic, func(t *testing.T, l *copyLab) {
				l.produce(15)
				for l.wait(5 * scanEvery); l.copier.Stats().All.Objects < c.objects; l.wait(scanEvery) {
					l.produce(1)
				}
				l.wait(2 * time.Minute)
				end, before := l.key().End, l.copier.Stats().All.Objects
				for i, start := range []int64{4, 12} {
					l.deleteRecords(start)
					for range 4 { // the wait survives a change of the leader
						l.wait(31 * time.Second)
						l.elect(metadata.NoLeader)
						l.wait(2 * scanEvery)
						l.elect(1)
					}
					l.wait(5 * time.Second)
					lowest := l.cleanUp()
					l.expect(start, end, l.log().LogStartOffset())
					if again := l.copier.Stats().All.Objects - before; lowest != start || again != int64(i+1)*c.again {
						t.Fatalf("the log starts at %d and the bucket at %d, after %d more objects", start, lowest, again)
					}
				}
				// Only the newest footer lists the replacement.
				if _, footers := l.copied(); len(footers) > 1 {
					newest := footers[len(footers)-1]
					if l.lose(newest); int64(len(l.unreadable())) != newest.End-newest.Start {
						t.Errorf("the loss of the newest object costs the offsets %v", l.unreadable())
					}
				}
			})
		})
	}
}

func TestATrimKeepsBatchesEpochsAndAbortedTransactions(t *testing.T) {
	withCopier(t, shortKeep, tieredTopic+"internal.segment.bytes=4000000", func(t *testing.T, l *copyLab) {
		for producer := range int64(4) { // three offsets each, so that the chunks of the replacement begin elsewhere
			l.must(l.append(protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: producer}}, "k", make([]byte, 300<<10)))
			l.must(l.append(protocol.BatchParams{}, "k", make([]byte, 400<<10)))
			marker := protocol.AppendControlBatch(nil, protocol.ControlParams{Type: protocol.ControlAbort, ProducerID: producer, TimestampMs: time.Now().UnixMilli()})
			_, err := l.p.Append(marker, replication.AppendOptions{Origin: storage.Coordinator})
			l.must(err)
			l.elect(1)
			l.wait(scanEvery)
		}
		l.configure("local.retention.ms=1")
		l.wait(time.Minute)
		batches, footers := l.copied()
		l.deleteRecords(4)
		l.wait(3 * time.Minute)
		left, trimmed := l.copied()
		old, f := footers[0], trimmed[0]
		if l.cleanUp() != 4 || !reflect.DeepEqual(left, batches[4:]) || !slices.Equal(f.Aborted, old.Aborted[1:]) || f.Self().Age != old.Self().Age {
			t.Errorf("%+v has replaced %+v", f, old)
		}
		for offset := f.Start - 1; offset < f.End; offset++ {
			if f.EpochAt(offset) != old.EpochAt(offset) {
				t.Errorf("the epochs %v have replaced %v", f.Epochs, old.Epochs)
			}
		}
	})
}

func TestAStartThatKeepsMovingCostsNoCopies(t *testing.T) {
	for _, c := range [][2]string{{backupOn, ""}, {"", tieredTopic}} {
		withCopier(t, c[0]+shortKeep, c[1], func(t *testing.T, l *copyLab) {
			l.produce(1)
			batchBytes := l.log().Size()
			for range 20 {
				l.produce(10)
				l.wait(30 * time.Second)
				l.deleteRecords(l.log().LogEndOffset() - 5)
			}
			if copied := l.copier.Stats().All.CopiedBytes; copied != 201*batchBytes {
				t.Errorf("%d batches were copied for 201", copied/batchBytes)
			}
		})
	}
}

func TestATrimKeepsItsObjectsWhileTheControllerIsAway(t *testing.T) {
	withCopier(t, shortKeep, tieredTopic, func(t *testing.T, l *copyLab) {
		l.copyObjects(2)
		l.deleteRecords(4)
		for l.key().Erased == 0 {
			l.wait(scanEvery)
		}
		l.failController(kerr.NotController)
		l.wait(5 * time.Minute)
		l.failController(nil)
		if l.wait(recovery); l.cleanUp() != 4 || l.copier.Stats().All.Objects != 4 {
			t.Errorf("the bucket begins at %d, after %d uploads", l.cleanUp(), l.copier.Stats().All.Objects)
		}
	})
}

// A trim that paid for its whole object at once would hold up all other uploads for that time.
func TestATrimSharesTheRateLimit(t *testing.T) {
	const bytesPerSecond = 50_000
	broker := fmt.Sprint(shortKeep, " remote.log.manager.copy.max.bytes.per.second=", bytesPerSecond)
	withCopier(t, broker, tieredTopic+"internal.segment.bytes=8000000 local.retention.ms=1", func(t *testing.T, l *copyLab) {
		produceQuietly := l.addQuietTopic(1)
		for range 12 {
			l.must(l.append(protocol.BatchParams{}, "k", make([]byte, 10*bytesPerSecond)))
		}
		l.wait(4 * time.Minute)
		l.deleteRecords(1)
		for puts := l.store.Count(remote.OpPut); l.store.Count(remote.OpPut) == puts; {
			l.wait(scanEvery)
		}
		produceQuietly()
		if l.wait(l.copier.interval + 30*time.Second); l.quietObjects() != 1 || l.key().OldestStart != 0 {
			t.Errorf("%d objects of another partition were stored, and the key is %+v", l.quietObjects(), l.key())
		}
		if l.wait(recovery); l.cleanUp() != 1 {
			t.Errorf("the bucket begins at %d", l.cleanUp())
		}
	})
}

func TestAQuietPartitionWaitsByTheKeepTimeOfTheCluster(t *testing.T) {
	withCopier(t, backupOn, "", func(t *testing.T, l *copyLab) {
		l.put(metadata.BackupKey, map[string]any{"keepMs": 240_000})
		l.produce(1)
		if l.wait(2 * time.Minute); l.copier.Stats().All.Objects != 1 {
			t.Error("the record was not copied")
		}
	})
}
