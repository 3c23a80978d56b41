package tier

import (
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
)

// These tests are about a topic that was compacted before it became tiered. Each replica compacts by itself, and a replica that fetches
// a compacted log sees a leader epoch begin only at the first record that is left.

// replicaHas replaces the log with that of another replica. epochs has a digit for each offset: its leader epoch, or "." for a gap.
func (l *copyLab) replicaHas(epochs string) {
	l.epoch = max(l.epoch, 9)
	l.elect(metadata.NoLeader)
	l.must(l.log().TruncateFullyAndStartAt(0))
	for offset, digit := range epochs {
		if digit != '.' {
			p := protocol.BatchParams{BaseOffset: int64(offset), LeaderEpoch: digit - '0', BaseTimestamp: time.Now().UnixMilli()}
			_, err := l.log().AppendAsFollower(protocol.AppendBatch(nil, p, []protocol.Record{{Value: make([]byte, labValueBytes)}}), l.epoch)
			l.must(err)
		}
	}
	l.log().SetHighWatermark(int64(len(epochs)))
}

// bucketEndsAt sets the key that another leader has left. Its object is never read.
func (l *copyLab) bucketEndsAt(end int64, epoch int32) {
	l.setKey(metadata.Tier{Folder: labTopic, Series: 1, Object: metadata.TierObject{Name: "object"}, End: end, OldestEnd: end, Epoch: epoch, Tiered: true})
}

func TestALeaderWithAGapAtTheEndOfTheBucketKeepsItsRecords(t *testing.T) {
	for epochs, continues := range map[string]bool{
		"1111111133" + "3344": true,
		"11111111.." + "3344": true,
		"11111111.." + "..44": true,
		"11111111.." + "2244": false,
		"1111111111" + "4444": false,
		"1111111111" + "..44": false,
		"111111114." + "..44": false,
	} {
		withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
			l.replicaHas(epochs)
			l.bucketEndsAt(10, 3)
			l.elect(1)
			if end := l.log().LogEndOffset(); (end == 14) != continues || !l.continuesTier() {
				t.Errorf("%s: the new leader's log ends at %d", epochs, end)
			}
		})
	}
}

func TestAKeyThatEndsInAGapFitsAllReplicas(t *testing.T) {
	withCopier(t, "", tieredTopic+"remote.log.copy.disable=true", func(t *testing.T, l *copyLab) {
		l.replicaHas("11....33")
		l.elect(1)
		wait, err := l.p.DeleteRecords(4)
		l.must(err)
		_, err = wait.Wait(t.Context())
		l.must(err)
		l.replicaHas("11223333")
		l.elect(1)
		if end := l.log().LogEndOffset(); end != 8 || l.key().End != 4 {
			t.Errorf("the new leader's log ends at %d, with the key %+v", end, l.key())
		}
	})
}

func TestLocalRetentionContinuesAtAGapAtTheEndOfTheBucket(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		l.replicaHas("1111111111" + "1.33")
		l.bucketEndsAt(12, 3)
		if l.wait(time.Minute); l.log().LogStartOffset() != 10 {
			t.Errorf("the disk begins at %d", l.log().LogStartOffset())
		}
	})
}
