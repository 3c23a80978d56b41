package backup

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/gregor-broker/gregor/internal/compaction"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/storage"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// survivor returns a disk with a log of t-0. It has the first records of the leader's log, and then some records of a deposed leader.
func (l *lab) survivor(shared, deposed, highWatermark int64) (*vfs.Mem, *storage.Manager) {
	disk := vfs.NewMem()
	logs := openLogs(l.t, disk, 1)
	draft, err := logs.BeginDraft("/d", storage.DraftOptions{
		TopicPartition: storage.TopicPartition{Topic: "t"}, ID: storage.TopicID(labTopic), SegmentBytes: 1 << 20, SegmentMs: 1 << 40,
	})
	must(l.t, err)
	for offset := range shared + deposed {
		batch := protocol.Batch(protocol.AppendBatch(nil, protocol.BatchParams{LeaderEpoch: 2*int32(shared) - 1, BaseTimestamp: 1}, []protocol.Record{{Value: []byte("!")}}))
		if batch.SetBaseOffset(offset); offset < shared {
			s, err := l.log(0).Read(offset, 1, offset+1, true)
			must(l.t, err)
			batch, err = s.AppendTo(nil)
			s.Release()
			must(l.t, err)
		}
		must(l.t, draft.Append(batch))
	}
	must(l.t, draft.Finish(0, -1))
	logs.Logs()[0].SetHighWatermark(highWatermark)
	return disk, logs
}

// Each letter has a leader epoch and an object or a bundle of its own. Whatever the surviving log has, whatever the bucket has lost, and
// whatever was deleted, the broker has exactly the records of the restore point, or no log.
func TestASurvivingLogEndsUpExactOrOutOfService(t *testing.T) {
	const letters = "abcde"
	rapid.Check(t, func(rt *rapid.T) {
		count := int64(len(letters))
		shared, deposed := rapid.Int64Range(1, count).Draw(rt, "shared"), rapid.Int64Range(0, 3).Draw(rt, "deposed")
		if shared == count {
			deposed = 0
		}
		highWatermark := rapid.Int64Range(0, shared+deposed).Draw(rt, "high watermark")
		start, lost := rapid.Int64Range(0, count-1).Draw(rt, "log start"), rapid.Int64Range(-1, count-1).Draw(rt, "lost")
		var got, afterPowerCut string
		var rebuilt bool
		inLab(t, func(t *testing.T, l *lab) {
			l.markBucket()
			var names []string
			for i, letter := range letters {
				l.lead(0, 1, 2*int32(i))
				l.apply()
				if l.produce(0, string(letter)); i < 2 {
					names = append(names, l.copyOut(0, 0))
				} else {
					p := l.point()
					names = append(names, bundlesFolder(labCluster)+p.Bundles[len(p.Bundles)-1].name())
				}
			}
			disk, logs := l.survivor(shared, deposed, highWatermark)
			before := logs.Logs()[0]
			must(t, l.log(0).SetLogStartOffset(start))
			p := l.point()
			if lost >= 0 {
				must(t, l.bucket.Delete(t.Context(), names[lost]))
			}
			must(t, l.restorer(p, logs).BuildLogs(t.Context()))
			got, afterPowerCut = describe(t, logs), describe(t, openLogs(t, disk.CrashClone(0), 1))
			rebuilt = logs.Log(before.TopicPartition()) != before
		})
		needsLost := lost >= start && shared < count
		if got != letters[start:]+"|" && (got != "?|" || !needsLost) || afterPowerCut != got {
			rt.Errorf("the logs have %q, and %q after a power cut", got, afterPowerCut)
		}
		if rebuilt && start < shared && highWatermark <= shared && lost < max(highWatermark-1, start) {
			rt.Error("a log that lacked only its end was not completed in its place")
		}
	})
}

func TestACompactedLogThatLacksRecordsIsBuiltAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 2, "configs": map[string]string{"cleanup.policy": "compact"}})
		l.produce(0, "a", "b")
		_, logs := l.survivor(1, 0, 1)
		must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
		if got := describe(t, logs); got != "ab|" || logs.SetAside(storage.TopicPartition{Topic: "t"}, storage.TopicID(labTopic)) == "" {
			t.Errorf("the logs have %q", got)
		}
	})
}

func TestALogWithMissingOffsetsIsBuiltAgainWhenTheyAreNoLongerMissing(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		var p *Point
		for _, value := range []string{"a", "b", "c"} {
			l.produce(0, value)
			p = l.point()
		}
		logs := openLogs(t, vfs.NewMem(), 1)
		restore := func() *storage.Log {
			r := l.restorer(p, logs)
			must(t, r.BuildLogs(t.Context()))
			must(t, r.SkipOffsets(t.Context(), func(string) bool { return false }))
			return logs.Logs()[0]
		}
		l.commit(metadata.PutMissing([]metadata.MissingOffsets{{PartitionID: metadata.PartitionID{Topic: labTopic}, From: 1, To: 2}})...)
		if first := restore(); restore() != first || !strings.HasPrefix(describe(t, logs), "ac..|") {
			t.Errorf("with the same missing offsets, the log was replaced or has %q", describe(t, logs))
		}
		l.commit(metadata.Op{Kind: metadata.OpDeletePrefix, Key: metadata.MissingPrefix})
		if first := restore(); restore() != first || !strings.HasPrefix(describe(t, logs), "abc..|") {
			t.Errorf("without missing offsets, the log was replaced twice or has %q", describe(t, logs))
		}
	})
}

// The topic is no longer left out, but its partitions have been behind since then.
func TestTheEmptyCutOfATopicThatWasLeftOutDeletesNoRecords(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.leaveOut()
		l.produce(0, "a", "b")
		l.point()
		l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 2})
		_, logs := l.survivor(2, 0, 2)
		l.lead(0, metadata.NoLeader, 1)
		l.apply()
		l.term.restarts = maxRestarts
		must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
		if got := describe(t, logs); got != "ab|" {
			t.Errorf("the logs have %q", got)
		}
	})
}

// The first restore has built the logs of a topic that only one old restore point has, and was given up.
func TestTheDeletedTopicOfAnUnfinishedRestoreIsSetAside(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		deleteTopic := metadata.Op{Kind: metadata.OpDelete, Key: "topics/t"}
		l.commit(deleteTopic)
		l.point()
		l.put("topics/t", map[string]any{"id": metadata.FormatID(labTopic), "partitions": 2})
		logs := openLogs(t, vfs.NewMem(), 1)
		must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
		l.commit(deleteTopic)
		l.apply()
		for range singleSteps + 2 {
			l.point()
		}
		if must(t, l.restorer(l.point(), logs).BuildLogs(t.Context())); len(logs.Logs()) > 0 {
			t.Errorf("the logs have %q", describe(t, logs))
		}
	})
}

func TestTheLogOfAnotherRestoreWithACloseEpochIsBuiltAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const restored = 1_000_000
		l.produce(0, "a")
		_, logs := l.survivor(1, 0, 1)
		must(t, skip(logs.Logs()[0], 1, skipMargin, restored+60))
		l.lead(0, 1, restored)
		l.apply()
		l.produce(0, "b")
		must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
		if got := describe(t, logs); got != "ab|" {
			t.Errorf("the logs have %q", got)
		}
	})
}

func TestARestoreContinuesFarAboveTheEpochsOfAnEarlierRestore(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		first, restored := l.point(), metadata.Restore{}.SkipEpoch(0)
		l.commit(continuedAfter(l.Image().Backup(), numberOf(first.Name)).Put().Then...)
		l.lead(0, 1, restored)
		l.apply()
		l.point()
		chosen, err := Choose(t.Context(), l.bucket, Selection{Point: first.Name})
		must(t, err)
		_, source, err := chosen.Restoration(Seize, time.Now())
		must(t, err)
		if epoch := (metadata.Restore{Source: source}).SkipEpoch(0); !metadata.RestoredSince(restored, epoch) {
			t.Errorf("the epoch %d follows %d", epoch, restored)
		}
	})
}

func TestABuiltLogHasTheOriginOfTheLogsThatSurvive(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a", "b")
		must(t, l.log(0).EnableCompactionRules())
		must(t, l.log(0).ChangeCompaction(func(s compaction.State) compaction.State { return s.NewOrigin(0) }))
		disk := vfs.NewMem()
		logs := openLogs(t, disk, 1)
		must(t, l.restorer(l.point(), logs).BuildLogs(t.Context()))
		for _, logs := range []*storage.Manager{logs, openLogs(t, disk.CrashClone(0), 1)} {
			if got := logs.Log(storage.TopicPartition{Topic: "t"}).Compaction(); got == nil || *got != (compaction.State{Origin: 1, Foreign: 2}) {
				t.Errorf("the compaction state is %+v", got)
			}
		}
	})
}
