package tier

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/logconfig"
	"github.com/gregor-broker/gregor/storage/remote"
)

const (
	tieredTopic = "remote.storage.enable=true retention.ms=-1 "
	// shortDisk keeps only the active segment on disk.
	shortDisk = tieredTopic + "local.retention.bytes=1 "
	backupOn  = "remote.backup.enable=true"
	// recovery is longer than the longest pause and a request's deadline together.
	recovery = 3 * time.Minute
)

func TestLocalRetentionDeletesOnlyWhatTheBucketHas(t *testing.T) {
	for _, fault := range []remote.Fault{remote.Unavailable, remote.NoAnswer, remote.Full, remote.NotStored, remote.ResponseLost, remote.Damaged} {
		withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
			l.produce(25)
			l.wait(20 * time.Second)
			l.expect(0, 25, 20)

			l.store.Fail(fault)
			l.produce(20)
			l.wait(5 * time.Minute)
			l.expect(0, 25, 20)
			stats := l.copier.Stats()
			if stats.Uncopied < 4*time.Minute || stats.All.Errors == 0 || stats.All.Errors > 12 || stats.Topics["t"].LagSegments != 2 || l.copier.Trouble() == nil {
				t.Errorf("fault %d: %+v, trouble %v", fault, stats, l.copier.Trouble())
			}

			l.store.Fail(remote.NoFault)
			l.wait(recovery)
			l.expect(0, 45, 40)
			if stats := l.copier.Stats(); stats.Uncopied != 0 || stats.All.BucketBytes != l.key().Bytes || l.copier.Trouble() != nil {
				t.Errorf("after fault %d: %+v, trouble %v", fault, stats, l.copier.Trouble())
			}
		})
	}
}

// Simulated time passes only while all goroutines wait, so any wait for the bucket would show.
func TestAHangingBucketDelaysNoRequest(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.produce(25)
		l.wait(20 * time.Second)
		l.store.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut {
				return remote.NoAnswer
			}
			return remote.NoFault
		})
		puts := l.store.Count(remote.OpPut)
		l.produce(10)
		l.wait(2 * time.Second)
		if l.store.Count(remote.OpPut) == puts {
			t.Fatal("no upload hangs")
		}
		l.store.Fail(remote.NoAnswer)

		began := time.Now()
		l.produce(30)
		l.elect(1)
		l.produce(1)
		res, err := l.p.Read(replication.ReadOptions{Offset: 65, MaxBytes: 1 << 20, ReplicaID: -1, CurrentLeaderEpoch: -1, LastFetchedEpoch: -1})
		res.Slice.Release()
		if err != nil || res.Slice.Len == 0 || res.HighWatermark != 66 {
			t.Errorf("reading the tail: %+v, %v", res, err)
		}
		for _, before := range []int64{5, 50} { // within the bucket, and above its end
			wait, err := l.p.DeleteRecords(before)
			l.must(err)
			if low, err := wait.Wait(t.Context()); low != before || err != nil || l.key().Start != before {
				t.Errorf("DeleteRecords: low watermark %d, key %+v: %v", low, l.key(), err)
			}
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("the requests waited %v", waited)
		}

		l.store.Fail(remote.NoFault)
		l.wait(recovery)
		l.expect(50, 66, 60)
	})
}

func TestDeleteRecordsDuringAnUpload(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(15)
		l.wait(2 * time.Second)
		l.store.SetLatency(time.Second)
		l.produce(10)
		l.wait(2 * time.Second)
		wait, err := l.p.DeleteRecords(18)
		l.must(err)
		_, err = wait.Wait(t.Context())
		l.must(err)
		l.expect(18, 18, 18)
		l.wait(time.Minute)
		l.expect(18, 25, 18)
		if objects := l.copier.Stats().All.Objects; objects != 2 {
			t.Errorf("%d objects were stored", objects)
		}
	})
}

func TestOnlyStableRecordsAreCopied(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.produce(12)
		l.must(l.append(protocol.BatchParams{Transactional: true, Producer: &protocol.Producer{ID: 7}}, "open", make([]byte, labValueBytes)))
		l.produce(20)
		l.wait(time.Minute)
		l.expect(0, 12, 10)

		marker := protocol.AppendControlBatch(nil, protocol.ControlParams{Type: protocol.ControlAbort, ProducerID: 7, TimestampMs: time.Now().UnixMilli()})
		_, err := l.p.Append(marker, replication.AppendOptions{Origin: storage.Coordinator})
		l.must(err)
		l.wait(time.Minute)
		l.expect(0, 34, 30)
		if _, footers := l.copied(); fmt.Sprint(footers[0].Aborted, footers[1].Aborted) != "[] [{7 12 33}]" {
			t.Errorf("aborted: %v and %v", footers[0].Aborted, footers[1].Aborted)
		}
	})
}

func TestBatchesLargerThanAChunk(t *testing.T) {
	withCopier(t, "", tieredTopic+"internal.segment.bytes=4000000 max.message.bytes=3000000", func(t *testing.T, l *copyLab) {
		for _, bytes := range []int{10, 2500 << 10, 700 << 10, 600 << 10, 500 << 10} {
			l.must(l.append(protocol.BatchParams{}, "k", make([]byte, bytes)))
		}
		l.wait(2 * time.Second)
		l.expect(0, 5, 0)
	})
}

// KAFKA-20732: records that are both on disk and in the bucket were counted twice, and expired too early.
func TestRetentionCountsEachByteOnce(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(1)
		batchBytes := l.log().Size()
		for range 5 {
			l.produce(10)
			l.wait(2 * time.Second)
		}
		l.produce(4)
		// The objects end at 11, 21, 31, 41 and 51, and the disk has all 55 batches.
		l.configure(fmt.Sprint("retention.bytes=", 45*batchBytes))
		l.wait(time.Minute)
		l.expect(0, 51, 10)
		l.configure(fmt.Sprint("retention.bytes=", 34*batchBytes))
		l.wait(time.Minute)
		l.expect(21, 51, 21)
	})
}

func TestRetentionByTime(t *testing.T) {
	withCopier(t, "", "remote.storage.enable=true retention.ms=600000 local.retention.ms=60000", func(t *testing.T, l *copyLab) {
		// Local retention is not put off by a timestamp in the future (KAFKA-20609), and takes the active segment too.
		l.must(l.append(protocol.BatchParams{BaseTimestamp: time.Now().Add(5 * time.Minute).UnixMilli()}, "k", nil))
		l.wait(2 * time.Minute)
		l.expect(0, 1, 1)
		l.wait(8 * time.Minute)
		l.produce(15)
		l.wait(4 * time.Minute)
		l.expect(0, 16, 16)
		l.wait(2 * time.Minute)
		l.expect(1, 16, 16)

		// The disk does not grow beyond total retention while the bucket is down (KAFKA-19952).
		l.store.Fail(remote.Unavailable)
		l.produce(15)
		l.wait(9 * time.Minute)
		l.expect(16, 16, 16)
		l.wait(2 * time.Minute)
		l.expect(31, 31, 31)
		if l.log().Size() != 0 {
			t.Errorf("the disk has %d bytes", l.log().Size())
		}
	})
}

func TestBytesAboveAnOffsetInAGroup(t *testing.T) {
	footers := map[object.Ref]*object.Footer{}
	var last *object.Footer
	for offset := range int64(2*object.GroupSize + 3) {
		b := object.NewBuilder(offset, 0)
		err := b.Add(protocol.AppendBatch(nil, protocol.BatchParams{BaseOffset: offset}, []protocol.Record{{}}))
		if err == nil {
			last, err = b.Finish(object.Place{Previous: last})
		}
		if err != nil {
			t.Fatal(err)
		}
		footers[last.Self().Ref] = last
	}
	for _, offset := range []int64{0, 1, object.GroupSize, object.GroupSize + 1, last.End - 1} {
		reads := 0
		read := func(_ context.Context, ref object.Ref) (*object.Footer, error) { reads++; return footers[ref], nil }
		chain := object.Chain{Footers: read, Key: &metadata.Tier{Object: last.Self().InKey(), End: last.End}}
		if got, err := chain.BytesAbove(t.Context(), offset); got != (last.End-offset)*last.Self().Bytes || reads > 2 || err != nil {
			t.Errorf("above %d: %d bytes after %d reads: %v", offset, got, reads, err)
		}
	}
}

// Rule T3. The broker's log ends in epoch 3, and the bucket in epoch 2, which another broker led.
func TestALeaderContinuesTheBucket(t *testing.T) {
	for name, c := range map[string]struct {
		bucketEnd   int64
		bucketEpoch int32
		wantNext    int64
	}{
		"a shorter log of a later epoch": {200, 2, 200},
		"a longer log of another epoch":  {7, 2, 7},
		"a log that has the bucket":      {7, 3, 8},
	} {
		withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
			l.produce(5)
			l.elect(metadata.NoLeader)
			l.elect(1)
			l.produce(3)
			l.wait(2 * time.Second)
			l.elect(metadata.NoLeader)
			key := l.key()
			key.End, key.Epoch, key.Object.Name, key.OldestEnd = c.bucketEnd, c.bucketEpoch, "of another leader", c.bucketEnd
			l.setKey(key)
			l.elect(1)
			restarted, log := c.wantNext == c.bucketEnd, l.log()
			if log.LogEndOffset() != c.wantNext || log.EpochAt(c.bucketEnd-1) != c.bucketEpoch || restarted != (log.Size() == 0) {
				t.Errorf("%s: the log ends at %d with the epochs %v", name, log.LogEndOffset(), log.EpochEntries())
			}
			names, err := l.disk.List("/d")
			l.must(err)
			if setAside := strings.Contains(fmt.Sprint(names), "-stray"); setAside != restarted {
				t.Errorf("%s: the log directory has %v", name, names)
			}
			l.wait(scanEvery)
			l.produce(1)
			if hw := l.p.Snapshot().HighWatermark; hw != c.wantNext+1 {
				t.Errorf("%s: high watermark %d", name, hw)
			}
		})
	}
}

func TestAFormerLeaderAddsNothing(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.wait(2 * time.Second)
		l.store.SetLatency(10 * time.Second)
		l.produce(15)
		l.wait(35 * time.Second)
		l.elect(metadata.NoLeader)
		l.wait(recovery)
		if objects := l.copier.Stats().All.Objects; objects != 1 {
			t.Fatalf("%d objects were stored", objects)
		}
		l.expect(0, 0, 0)
	})
}

func TestAnEmptyStoreIsNotTheBucket(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.produce(15)
		l.wait(20 * time.Second)
		l.must(l.memory.Delete(t.Context(), object.IDName(labCluster)))
		l.produce(20)
		l.wait(recovery)
		l.expect(0, 15, 10)
		if err := l.copier.Trouble(); !errors.Is(err, ErrWrongBucket) {
			t.Errorf("trouble: %v", err)
		}
	})
}

func TestADrillWritesNothing(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.put(metadata.BackupKey, map[string]any{"drill": true})
		l.produce(25)
		l.wait(recovery)
		if l.expect(0, 0, 0); l.store.Count(remote.OpPut) > 0 || !errors.Is(l.copier.Trouble(), errReadOnly) {
			t.Errorf("%d writes, trouble %v", l.store.Count(remote.OpPut), l.copier.Trouble())
		}
		l.put(metadata.BackupKey, map[string]any{})
		l.wait(20 * time.Second)
		l.expect(0, 25, 20)
	})
}

func TestAFullDiskNamesTheBucket(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.store.Fail(remote.Unavailable)
		l.produce(15)
		l.disk.SetCapacity(1_400_000) // a directory stays full until 1 MiB is free
		l.wait(5 * time.Second)
		var err error
		for n := 0; err == nil && n < 1400; n++ {
			err = l.append(protocol.BatchParams{}, "k", make([]byte, labValueBytes))
		}
		if !errors.As(err, new(*storage.FullError)) || !strings.Contains(err.Error(), "memory://lab") {
			t.Fatalf("the producer gets: %v", err)
		}
		l.store.Fail(remote.NoFault)
		l.wait(recovery)
		l.produce(1)
	})
}

func TestDeletingAllRecordsFreesAFullDiskWithoutTheBucket(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.store.Fail(remote.Unavailable)
		l.produce(5)
		l.disk.SetCapacity(l.log().Size() + 50_000)
		l.wait(30 * time.Second)
		l.deleteRecords(5)
		if l.wait(30 * time.Second); l.log().Full() == nil || l.log().Size() != 0 {
			t.Errorf("the log has %d bytes, and the disk is full: %v", l.log().Size(), l.log().Full())
		}
	})
}

func TestOldSegmentsExpireOneByOneAfterATopicBecomesTiered(t *testing.T) {
	withCopier(t, "", "retention.ms=300000", func(t *testing.T, l *copyLab) {
		for range 4 {
			l.produce(10)
			l.wait(time.Minute)
		}
		l.configure("remote.storage.enable=true")
		l.wait(100 * time.Second)
		if key := l.key(); key.Start != 10 || key.End < 30 {
			t.Errorf("the key is %+v", key)
		}
	})
}

func TestCopyRate(t *testing.T) {
	withCopier(t, "remote.log.manager.copy.max.bytes.per.second=100", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(15)
		l.wait(90 * time.Second) // longer than a request's deadline
		l.expect(0, 0, 0)
		l.must(l.config.SetDynamic(pairs("remote.log.manager.copy.max.bytes.per.second=1000000"), nil))
		l.wait(2 * time.Second)
		if l.expect(0, 15, 0); l.copier.Stats().All.Errors > 0 {
			t.Error("the throttled upload failed")
		}
	})
}

func TestAnUploadThatEndsDuringAPauseEntersNoKey(t *testing.T) {
	withCopier(t, "remote.log.manager.copy.max.bytes.per.second=100", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(15)
		l.wait(10 * time.Second)
		l.put(metadata.BackupKey, map[string]any{"paused": true})
		l.must(l.config.SetDynamic(pairs("remote.log.manager.copy.max.bytes.per.second=1000000"), nil))
		l.wait(5 * time.Second)
		l.expect(0, 0, 0)
		l.put(metadata.BackupKey, map[string]any{})
		if l.wait(5 * time.Second); l.key().End != 15 {
			t.Errorf("after the pause, the key is %+v", l.key())
		}
	})
}

func TestCopyLag(t *testing.T) {
	const lag = tieredTopic + "remote.copy.lag.ms=120000 remote.copy.lag.bytes=20000"
	withCopier(t, "", lag, func(t *testing.T, l *copyLab) {
		l.produce(35)
		l.wait(time.Minute)
		l.expect(0, 10, 0)
		l.wait(2 * time.Minute)
		l.expect(0, 35, 0)
	})
	// The timestamps are older than the lag, as in a replay.
	withCopier(t, "", lag, func(t *testing.T, l *copyLab) {
		for range 15 {
			l.must(l.append(protocol.BatchParams{BaseTimestamp: time.Now().Add(-time.Hour).UnixMilli()}, "filler", make([]byte, labValueBytes)))
			l.wait(2 * scanEvery)
		}
		if _, footers := l.copied(); len(footers) != 1 {
			t.Errorf("one segment was closed, and the bucket has %d objects", len(footers))
		}
	})
	withCopier(t, backupOn, lag, func(t *testing.T, l *copyLab) {
		l.produce(35)
		l.wait(5 * time.Second)
		l.expect(0, 35, 0)
	})
}

func TestSwitchingTieringOnAndOff(t *testing.T) {
	withCopier(t, backupOn, "", func(t *testing.T, l *copyLab) {
		l.produce(25)
		l.wait(time.Minute)
		l.configure(shortDisk)
		l.wait(time.Minute)
		if l.expect(0, 25, 20); l.copier.Stats().All.Objects != 1 || !l.key().Tiered {
			t.Errorf("the backup was not taken over: %+v", l.key())
		}

		l.configure("remote.log.copy.disable=true local.retention.bytes=-2")
		l.produce(10)
		l.wait(time.Minute)
		l.expect(0, 25, 20)

		l.configure("remote.storage.enable=false remote.log.copy.disable=false")
		l.wait(time.Minute)
		if l.expect(20, 35, 20); l.key().Tiered {
			t.Error("the partition is still tiered")
		}

		series := l.key().Series
		l.configure("remote.log.copy.disable=true")
		l.wait(time.Minute)
		if l.expect(0, 0, 20); l.key().Series <= series {
			t.Error("the cleanup would keep the objects of a topic that is left out")
		}
		l.configure("remote.log.copy.disable=false")
		l.wait(time.Minute)
		l.expect(20, 35, 20)
	})
}

// The metadata was restored from a backup, and the disk has survived.
func TestAnOldKeyIsMended(t *testing.T) {
	for lost, wantStart := range map[int]int64{-1: 0, 0: 15, 1: 0, 3: 0} {
		withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
			l.produce(15)
			l.wait(20 * time.Second)
			old := l.key()
			for range 3 {
				l.produce(10)
				l.wait(20 * time.Second)
			}
			if _, footers := l.copied(); lost >= 0 {
				l.must(l.memory.Delete(t.Context(), l.folder()+footers[lost].Self().Name.String()))
			}
			l.setKey(old)
			l.wait(time.Minute)
			l.produce(10)
			l.wait(time.Minute)
			want := map[int][]int64{1: offsetsFrom(15, 25), 3: offsetsFrom(35, 40)}[lost]
			if want == nil {
				l.expect(wantStart, 55, 50)
			} else if key, got := l.key(), l.unreadable(); key.Start != wantStart || key.End != 55 || !slices.Equal(got, want) {
				t.Errorf("the offsets %v of the key %+v are lost", got, key)
			}
		})
	}
}

func TestAFollowerGetsTheProducersOfTheBucket(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.must(l.append(protocol.BatchParams{Producer: &protocol.Producer{ID: 7, Epoch: 3}}, "k", make([]byte, labValueBytes)))
		l.produce(24)
		l.wait(20 * time.Second)
		l.expect(0, 25, 20)
		snapshot, err := l.p.ProducersAtStart(replication.ProducersRequest{LeaderEpoch: l.epoch, Start: 20})
		l.must(err)

		options := storage.Options{FS: l.disk, Dirs: []string{"/follower"}, ClusterID: labCluster, NodeID: 2}
		logs, err := storage.Open(options)
		l.must(err)
		follower, err := logs.CreateLogIn("/follower", l.p.TopicPartition(), labTopic, logconfig.Default())
		l.must(err)
		l.must(follower.TruncateFullyAndStartAt(20))
		l.must(follower.SetProducers(snapshot))
		l.must(logs.Close(t.Context()))
		logs, err = storage.Open(options)
		l.must(err)
		if got := logs.Log(l.p.TopicPartition()).ActiveProducers(); len(got) != 1 || got[0].ProducerEpoch != 3 || got[0].LastOffset != 0 {
			t.Errorf("after a restart, the follower knows %+v", got)
		}
		l.must(logs.Close(t.Context()))
	})
}
