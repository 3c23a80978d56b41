package tier

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const compactedTopic = "cleanup.policy=compact min.cleanable.dirty.ratio=0.01 delete.retention.ms=1000"

// restoredKeys returns the record keys that a restore from the bucket would have.
func (l *copyLab) restoredKeys() []string {
	l.t.Helper()
	live := map[string]bool{}
	batches, _ := l.copied()
	for _, b := range batches {
		r := protocol.NewRecordReader(b.Payload(), b.Count())
		for record, ok := r.Next(); ok; record, ok = r.Next() {
			if live[string(record.Key)] = true; record.Value == nil {
				delete(live, string(record.Key))
			}
		}
	}
	return slices.Sorted(maps.Keys(live))
}

// keepCleaning gives the cleaner several rounds, which it needs to remove a tombstone.
func (l *copyLab) keepCleaning() {
	for range 3 {
		l.produce(10)
		l.wait(20 * time.Second)
	}
}

// fill writes distinct keys, so that the copy does not become twice as large as the log.
func (l *copyLab) fill(prefix string, keys int) {
	for n := range keys {
		l.must(l.append(protocol.BatchParams{}, prefix+string(rune('A'+n)), make([]byte, labValueBytes)))
	}
}

func TestAQuietPartitionIsCopiedLate(t *testing.T) {
	withCopier(t, backupOn, "", func(t *testing.T, l *copyLab) {
		l.produce(1)
		l.wait(time.Minute)
		if requests := l.store.Count(remote.OpPut) + l.store.Count(remote.OpGet); requests > 0 || l.p.Tier() != nil {
			t.Fatalf("%d requests, key %+v", requests, l.p.Tier())
		}
		l.copier.mu.Lock()
		l.copier.partitions[l.p].waitingSince = time.Now().Add(-l.copier.longestWait()) // saves the scans of six hours
		l.copier.mu.Unlock()
		l.wait(l.copier.interval + 2*time.Second) // for the requests
		l.expect(0, 1, 0)
	})
}

func TestTheWaitOfAQuietPartitionIsShortAndSurvivesItsLeader(t *testing.T) {
	withCopier(t, backupOn+shortKeep, "", func(t *testing.T, l *copyLab) {
		l.produce(1)
		for round := range 3 {
			if l.wait(20 * time.Second); round < 2 && l.key().End > 0 {
				t.Fatalf("the record was copied in round %d", round)
			}
			l.elect(metadata.NoLeader)
			l.wait(2 * scanEvery)
			l.elect(1)
		}
		l.wait(scanEvery)
		l.expect(0, 1, 0)
	})
}

func TestAShortKeepTimeHurriesATieredPartitionOnlyIfItIsInBundles(t *testing.T) {
	withCopier(t, shortKeep, tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(1)
		l.wait(5 * time.Minute)
		l.expect(0, 0, 0)
		l.put(metadata.BackupKey, map[string]any{"records": true})
		l.wait(l.copier.interval + 2*time.Second)
		l.expect(0, 1, 0)
	})
}

func TestABackupFollowsTheRetentionOfItsLog(t *testing.T) {
	withCopier(t, backupOn, "retention.bytes=15000", func(t *testing.T, l *copyLab) {
		l.produce(5)
		for range 4 {
			l.produce(10)
			l.wait(20 * time.Second)
		}
		l.expect(30, 45, 30)
		l.store.Fail(remote.Unavailable)
		l.produce(40)
		l.wait(time.Minute)
		l.store.Fail(remote.NoFault)
		l.wait(recovery)
		l.expect(70, 85, 70)
	})
}

func TestNoDeletedKeyComesBack(t *testing.T) {
	for name, c := range map[string]struct {
		// passes makes the cleaner stop waiting for the copier.
		passes    func(*copyLab)
		newSeries bool
	}{
		"the cleaner waits":   {func(*copyLab) {}, false},
		"for an hour at most": {func(l *copyLab) { l.wait(time.Hour) }, true},
	} {
		t.Run(name, func(t *testing.T) {
			withCopier(t, backupOn, compactedTopic, func(t *testing.T, l *copyLab) {
				l.must(l.append(protocol.BatchParams{}, "deleted", []byte("value")))
				l.fill("kept", 100)
				l.wait(time.Minute)
				before := l.key()

				l.store.Fail(remote.Unavailable)
				l.must(l.append(protocol.BatchParams{}, "deleted", nil))
				l.keepCleaning()
				c.passes(l)
				l.keepCleaning()
				if passed := l.log().CleanedBelow() > before.End; passed != c.newSeries || l.continuesTier() == c.newSeries {
					t.Errorf("the log is cleaned below %d, and the bucket ends at %d", l.log().CleanedBelow(), before.End)
				}

				l.store.Fail(remote.NoFault)
				l.wait(recovery)
				if after, keys := l.key(), l.restoredKeys(); slices.Contains(keys, "deleted") || len(keys) != 101 ||
					after.End != l.log().LogEndOffset() || (after.Series != before.Series) != c.newSeries {
					t.Errorf("key %+v; a restore has %v", after, keys)
				}
			})
		})
	}
}

// A replica that got a compacted log from its leader has gaps that its own cleaner knows nothing of.
func TestAGapAboveTheCopyBeginsANewSeries(t *testing.T) {
	withCopier(t, backupOn, compactedTopic+" min.cleanable.dirty.ratio=1", func(t *testing.T, l *copyLab) {
		l.fill("kept", 15)
		l.wait(5 * time.Second)
		before := l.key()
		l.elect(metadata.NoLeader)
		_, err := l.log().AppendAsFollower(protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: 17, LeaderEpoch: l.epoch}, []protocol.Record{{Key: []byte("k")}}), l.epoch)
		l.must(err)
		l.elect(1)
		l.fill("more", 10)
		l.wait(5 * time.Second)
		if after := l.key(); after.Series == before.Series || after.End != 28 || len(l.restoredKeys()) != 25 {
			t.Errorf("key %+v; a restore has %v", after, l.restoredKeys())
		}
	})
}

func TestASeriesGetsTheTombstonesOfItsRecords(t *testing.T) {
	testutil.OnlyInFull(t, "keeps 64 segments for a simulated hour")
	withCopier(t, backupOn, compactedTopic, func(t *testing.T, l *copyLab) {
		// The first object has 64 segments, and the second one fails for longer than the cleaner waits.
		l.store.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut && l.copier.Stats().All.Objects == 1 {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		l.must(l.append(protocol.BatchParams{}, "deleted", []byte("value")))
		l.produce(10*mostSegments + 10)
		l.must(l.append(protocol.BatchParams{}, "deleted", nil))
		l.keepCleaning()
		l.wait(time.Hour)
		l.keepCleaning()
		if hasObjects(l.p.Tier()) || l.log().Size() > 50*labValueBytes {
			t.Fatalf("key %+v, %d bytes on disk", l.p.Tier(), l.log().Size())
		}
		var keys []string
		l.store.Fail(remote.NoFault)
		for range recovery / time.Second { // the first key counts: a smaller series soon replaces it
			if l.wait(time.Second); keys == nil {
				keys = l.restoredKeys()
			}
		}
		if !slices.Equal(keys, []string{"filler"}) || l.key().Bytes > 2*l.log().Size() {
			t.Errorf("a restore has %v, and the bucket %d bytes", keys, l.key().Bytes)
		}
	})
}

func TestAFullDiskDoesNotWaitForTheCopier(t *testing.T) {
	withCopier(t, backupOn, compactedTopic, func(t *testing.T, l *copyLab) {
		l.store.Fail(remote.Unavailable)
		l.produce(200)
		l.wait(time.Minute)
		size := l.log().Size()
		l.disk.SetCapacity(size + 90_000)
		l.wait(2 * time.Minute)
		if size < 200*labValueBytes || l.log().Size() > size/4 {
			t.Errorf("the log had %d bytes, and has %d on the full disk", size, l.log().Size())
		}
	})
}

func TestABackupIsMadeAgain(t *testing.T) {
	for name, cause := range map[string]func(*copyLab){
		"the log has lost records": func(l *copyLab) {
			l.elect(metadata.NoLeader)
			l.must(l.log().TruncateTo(12))
			l.elect(1)
			l.fill("other", 10)
		},
		"the policy has changed": func(l *copyLab) { l.configure("cleanup.policy=compact") },
		"the newest object is missing": func(l *copyLab) {
			l.must(l.memory.Delete(l.t.Context(), l.folder()+l.key().Object.Name))
			l.fill("more", 10)
		},
	} {
		withCopier(t, backupOn, "", func(t *testing.T, l *copyLab) {
			l.fill("first", 15)
			l.wait(5 * time.Second)
			before := l.key()
			cause(l)
			l.wait(5 * time.Second)
			if l.expect(0, l.log().LogEndOffset(), 0); l.key().Series == before.Series || !l.continuesTier() {
				t.Errorf("%s: key %+v", name, l.key())
			}
		})
	}
}

func TestAnIdlePartitionIsLookedAtAgainAsSoonAsItChanges(t *testing.T) {
	withCopier(t, backupOn, "", func(t *testing.T, l *copyLab) {
		l.store.SetLatency(0)
		idle := func() {
			t.Helper()
			l.wait(3 * scanEvery)
			if watched := l.copier.dirs["/d"].watched; len(watched) != 1 || !watched[0].quiet {
				t.Fatalf("the copier watches %+v", watched)
			}
		}
		l.produce(1)
		idle()
		l.produce(14) // which fills a segment
		l.wait(scanEvery)
		l.expect(0, 15, 0)
		idle()
		l.configure("remote.storage.enable=true")
		l.wait(scanEvery)
		if key := l.p.Tier(); !key.IsTiered() {
			t.Errorf("the key is %+v", key)
		}
	})
}

// A move between log directories changes no metadata.
func TestAPartitionIsCopiedAtOnceInItsNewLogDirectory(t *testing.T) {
	withCopier(t, backupOn+" log.dirs=/d,/e remote.log.manager.task.interval.ms=3600000", "", func(t *testing.T, l *copyLab) {
		l.store.SetLatency(0)
		l.produce(1)
		l.wait(3 * scanEvery)
		l.must(l.partitions.MoveReplica(t.Context(), "t", 0, "/e"))
		if l.wait(3 * scanEvery); l.p.LogDir() != "/e" {
			t.Fatalf("the partition is in %s", l.p.LogDir())
		}
		l.produce(14) // which fills a segment
		l.wait(scanEvery)
		l.expect(0, 15, 0)
	})
}
