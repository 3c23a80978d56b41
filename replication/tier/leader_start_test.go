package tier

import (
	"context"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage/remote"
)

// A replica's high watermark is below the key's start if the replica lagged, or if a crash has left it with an old checkpoint.
func TestANewLeaderStartsWhereItsKeyDoes(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(8)
		l.wait(2 * time.Second)
		l.elect(metadata.NoLeader)
		l.log().SetHighWatermark(0)
		key := l.key()
		key.Start, key.End, key.Epoch = 5, 5, l.log().EpochAt(4)
		l.setKey(key)
		l.elect(1)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		deleted, err := l.p.DeleteRecords(5)
		l.must(err)
		if low, err := deleted.Wait(ctx); low != 5 || err != nil {
			t.Errorf("a repeated DeleteRecords: %d, %v", low, err)
		}
		l.configure("remote.storage.enable=false")
		l.wait(time.Minute)
		if start := l.p.Snapshot().LogStart; start != 5 {
			t.Errorf("without tiered storage, the log starts at %d", start)
		}
	})
}

func TestALeaderThatBeginsAtTheEndOfTheBucketKnowsItsProducers(t *testing.T) {
	for fault, want := range map[remote.Fault]int64{remote.NoFault: 30, remote.NoAnswer: 31} {
		withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
			send := func(sequence int32) error {
				return l.append(protocol.BatchParams{Producer: &protocol.Producer{ID: 7, BaseSequence: sequence}}, "filler", make([]byte, labValueBytes))
			}
			for sequence := range int32(15) {
				l.must(send(sequence))
			}
			l.wait(5 * time.Second)
			l.copyObjects(1)
			l.elect(metadata.NoLeader)
			l.must(l.log().TruncateTo(5))
			l.store.Fail(fault)
			l.elect(1)
			for began := time.Now(); send(12) != nil && time.Since(began) < 20*time.Second; {
				l.wait(100 * time.Millisecond)
			}
			if err := send(12); err != nil || l.log().LogEndOffset() != want {
				t.Errorf("the log ends at %d, want %d: %v", l.log().LogEndOffset(), want, err)
			}
		})
	}
}

func TestALeaderThatWasKilledWhileItReadItsProducersReadsThemAgain(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.copyObjects(1)
		l.elect(metadata.NoLeader)
		l.must(l.log().TruncateFullyAndStartAt(l.key().End)) // as the killed process has left the log
		l.must(l.log().SetPreviousEpoch(l.key().Epoch))
		l.store.SetLatency(time.Second)
		for _, want := range []bool{true, false} {
			if l.elect(1); l.p.LacksProducers() != want {
				t.Fatalf("the leader waits: %t", !want)
			}
			l.wait(16 * time.Second)
			l.elect(metadata.NoLeader)
		}
	})
}

func TestALeaderUsesWhatASlowBucketHasToldOfItsProducers(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		send := func() error {
			return l.append(protocol.BatchParams{Producer: &protocol.Producer{ID: 7}}, "filler", nil)
		}
		l.copyObjects(12)
		l.must(send())
		l.copyObjects(1)
		l.elect(metadata.NoLeader)
		l.must(l.log().TruncateTo(5))
		l.store.SetLatency(time.Second)
		l.elect(1)
		l.wait(16 * time.Second)
		if err := send(); err != nil || l.log().LogEndOffset() != l.key().End {
			t.Errorf("the log ends at %d, and the bucket at %d: %v", l.log().LogEndOffset(), l.key().End, err)
		}
	})
}

func TestALeaderWhoseRetentionWasAheadNeedsNoBucketForItsStart(t *testing.T) {
	withCopier(t, "", "retention.bytes=15000", func(t *testing.T, l *copyLab) {
		l.store.Fail(remote.Unavailable)
		l.produce(45)
		l.wait(time.Minute)
		l.elect(metadata.NoLeader)
		l.configure(tieredTopic + "retention.bytes=-1")
		l.setKey(metadata.Tier{Folder: labTopic, Series: 1, Epoch: -1, Tiered: true, UntieredEnd: 45})
		l.elect(1)
		for _, ts := range []int64{0, replication.TimestampEarliest} {
			if found, err := l.p.ListOffset(ts, replication.ListOptions{ReplicaID: -1, CurrentLeaderEpoch: -1}); err != nil || found.Offset != 30 {
				t.Errorf("found %+v, %v", found, err)
			}
		}
		l.wait(5 * time.Second)
		l.expect(30, 30, 30)
	})
}
