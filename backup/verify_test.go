package backup

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication/tier"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/storage/vfs"
)

// verifyBucket gives the brokers the real check of the bucket's id object.
func (l *lab) verifyBucket() {
	for _, b := range l.brokers {
		bucket := tier.NewBucket(l.bucket, l.Image)
		b.o.Verify, b.o.Mark = bucket.Check, bucket.Mark
	}
}

// settledPoint is point after a change of tier keys. The brokers learn of the change only after the first attempt, which must not
// use the keys that they report.
func (l *lab) settledPoint() *Point {
	l.t.Helper()
	if err := l.term.writePoint(l.t.Context()); !errors.Is(err, errPartitionChanged) {
		l.t.Errorf("the attempt with the former keys ended with %v", err)
	}
	l.apply()
	return l.point()
}

func (l *lab) wantDamaged(want int64) {
	l.t.Helper()
	if got := l.term.DamagedPartitions(); got != want {
		l.t.Errorf("%d partitions count as damaged, want %d", got, want)
	}
}

func TestALossIsReportedForAsLongAsTheBrokerIsTheCoordinator(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		must(t, l.bucket.Delete(t.Context(), l.copyOut(0, 0)))
		key := *l.Image().Tier(labTopic, 0)
		key.Tiered = true
		l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic}, key, 0).Op)
		for range 2 {
			must(t, l.term.verifyKeys(t.Context()))
			l.wantDamaged(1)
			if marked := l.Image().Tier(labTopic, 0); !marked.Damaged || marked.Object != key.Object {
				t.Errorf("the key is %+v", marked)
			}
		}
		l.put("brokers/reg/1", map[string]any{"incarnation": metadata.FormatID(metadata.ID{1}), "fenced": true})
		l.wantDamaged(0)
	})
}

func TestALostFooterIsReportedWithoutTheOffsetsThatItLists(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		lost := l.copyOut(0, 0)
		must(t, l.bucket.Delete(t.Context(), lost))
		losses, err := findLosses(t.Context(), l.bucket, l.Image(), l.term.o.Verify)
		must(t, err)
		if why := losses[0].why.Error(); !strings.Contains(why, lost) || strings.Contains(why, "offsets") {
			t.Error(why)
		}
	})
}

func TestARepairMarksOnlyTieredKeys(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.copyOut(0, 0)
		if l.term.repair(t.Context(), "t") == nil || l.term.repair(t.Context(), "unknown") == nil {
			t.Error("a topic that is not tiered was accepted")
		}
		key := *l.Image().Tier(labTopic, 0)
		key.Tiered = true
		l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic}, key, 0).Op)
		must(t, l.term.repair(t.Context(), "t"))
		if marked := l.Image().Tier(labTopic, 0); !marked.Damaged || !marked.ReadBack {
			t.Errorf("the key is %+v", marked)
		}
	})
}

func TestAPartitionThatCannotBeReadHidesNoOtherLoss(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.produce(1, "x")
		failing := l.copyOut(0, 0)
		must(t, l.bucket.Delete(t.Context(), l.copyOut(1, 0)))
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if c.Name == failing {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must(t, l.term.verifyKeys(ctx))
		l.wantDamaged(1)
		if kept, emptied := l.Image().Tier(labTopic, 0), l.Image().Tier(labTopic, 1); kept.End != 1 || emptied.End != 0 {
			t.Errorf("the keys are %+v and %+v", kept, emptied)
		}
	})
}

// The repair has copied the second record of the lost object again.
func TestAnObjectThatIsPutBackEndsTheAlert(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.markBucket()
		l.produce(0, "a")
		l.produce(0, "b")
		ctx, lost := t.Context(), l.copyOut(0, 0)
		content, err := remote.ReadAll(ctx, l.bucket, lost, 1<<20)
		must(t, errors.Join(err, l.bucket.Delete(ctx, lost)))
		key, folder := *l.Image().Tier(labTopic, 0), object.Folder(labCluster, labTopic, 0)
		list, err := object.Chain{Store: l.bucket, Folder: folder, Key: &key}.Before(ctx, 1)
		must(t, err)
		_, rest, _ := protocol.NextBatch(content)
		second, _, _ := protocol.NextBatch(rest)
		builder := object.NewBuilder(1, key.Epoch)
		must(t, builder.Add(second))
		footer, err := builder.Finish(object.Place{Name: object.Name{Series: key.Series, Random: 1}, Previous: list})
		must(t, err)
		must(t, putChecked(ctx, l.bucket, folder+footer.Self().Name.String(), second, footer.Encode()))
		key.Object, key.Tiered, key.LostEnd = footer.Self().InKey(), true, 1
		for _, damaged := range []int64{1, 0} {
			l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic}, key, 0).Op)
			must(t, l.term.verifyKeys(ctx))
			if l.wantDamaged(damaged); !l.Image().Tier(labTopic, 0).Damaged {
				t.Error("the leader is not asked to look for the lost offsets")
			}
			must(t, putChecked(ctx, l.bucket, lost, content))
		}
	})
}

func TestABackupBeginsAgainInANewBucket(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.verifyBucket()
		l.produce(0, "a")
		l.produce(1, "x")
		l.point()
		l.copyOut(0, 0)
		l.produce(0, "b")
		l.point()
		for _, name := range l.names("") {
			must(t, l.bucket.Delete(t.Context(), name))
		}
		if err := l.brokers[2].TakeOver(t.Context(), false); !errors.Is(err, tier.ErrWrongBucket) || !strings.Contains(err.Error(), "--new-bucket") {
			t.Errorf("a take-over of what may be a file system that is not mounted: %v", err)
		}
		if err := l.term.writePoint(t.Context()); err == nil || len(l.names("")) > 0 {
			t.Errorf("%v, and the bucket has %v", err, l.names(""))
		}
		l.bucket.Fail(remote.Full)
		if err := l.brokers[2].TakeOver(t.Context(), true); !errors.Is(err, remote.ErrFull) || l.Image().Backup().TakeOver {
			t.Errorf("a take-over of a bucket that takes no writes: %v", err)
		}
		l.bucket.Fail(remote.NoFault)
		must(t, l.brokers[2].TakeOver(t.Context(), true))
		l.wantRestored(l.settledPoint(), "ab|x")
	})
}

// The real cluster has gone on, and its cleanup has deleted what the drill's keys name.
func TestADrillThatTakesOverLateCopiesAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		l.copyOut(1, 0)
		l.produce(0, "a")
		l.copyOut(0, 0)
		l.point()
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		must(t, err)
		s, _, err := chosen.Restoration(Drill, time.Now())
		must(t, err)
		drill := l.clone(s.KVs)
		drill.produce(0, "a", "d")
		drill.produce(1, "x")
		drill.apply()

		l.produce(0, "b")
		must(t, l.log(0).SetLogStartOffset(1))
		l.copyOut(0, 1)
		l.age()
		l.cleanUp()

		must(t, drill.brokers[1].TakeOver(t.Context(), false))
		drill.wantRestored(drill.settledPoint(), "ad|x")
		if key := drill.Image().Tier(labTopic, 1); key.End != 1 {
			t.Errorf("the partition whose objects are there has the key %+v", key)
		}
	})
}

func TestATakeOverUsesNoEarlierBundle(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		first := l.point()
		l.produce(0, "b")
		l.point()
		must(t, l.bucket.Delete(t.Context(), bundlesFolder(labCluster)+first.Bundles[0].name()))
		must(t, l.brokers[1].TakeOver(t.Context(), false))
		l.wantRestored(l.point(), "ab|")
	})
}

func TestAPartitionThatHasLostAnObjectIsCopiedAgain(t *testing.T) {
	for name, damage := range map[string]func(l *lab, older, newest string) error{
		"an older object is missing":   func(l *lab, older, _ string) error { return l.bucket.Delete(l.t.Context(), older) },
		"an older object is cut off":   func(l *lab, older, _ string) error { return putChecked(l.t.Context(), l.bucket, older, []byte("x")) },
		"the newest object is missing": func(l *lab, _, newest string) error { return l.bucket.Delete(l.t.Context(), newest) },
		"the newest object is damaged": func(l *lab, _, newest string) error {
			o, err := remote.Stat(l.t.Context(), l.bucket, newest)
			return errors.Join(err, putChecked(l.t.Context(), l.bucket, newest, make([]byte, o.Size)))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.produce(0, "a")
				older := l.copyOut(0, 0)
				l.produce(0, "b")
				newest := l.copyOut(0, 0)
				l.point()
				must(t, damage(l, older, newest))
				must(t, l.term.verifyKeys(t.Context()))
				l.wantDamaged(1)
				l.wantRestored(l.settledPoint(), "ab|")
				must(t, l.term.verifyKeys(t.Context()))
				l.wantDamaged(0)
			})
		})
	}
}

func TestAKeyStaysIfTheDisksCannotReplaceItOrTheBucketIsWrong(t *testing.T) {
	for name, prepare := range map[string]func(*lab){
		"tiered": func(l *lab) {
			key := *l.Image().Tier(labTopic, 0)
			key.Tiered = true
			l.commit(metadata.PutTier(metadata.PartitionID{Topic: labTopic}, key, 0).Op)
		},
		"not mounted": func(l *lab) { l.term.o.Verify = func(context.Context) error { return tier.ErrWrongBucket } },
		"failing":     func(l *lab) { l.term.o.Bucket = remote.NewFolder(vfs.NewMem(), "/missing") },
	} {
		inLab(t, func(t *testing.T, l *lab) {
			l.produce(0, "a")
			must(t, l.bucket.Delete(t.Context(), l.copyOut(0, 0)))
			prepare(l)
			if err := l.term.verifyKeys(t.Context()); (err == nil) != (name == "tiered") || l.Image().Tier(labTopic, 0).End != 1 {
				t.Errorf("%s: %v, key %+v", name, err, l.Image().Tier(labTopic, 0))
			}
		})
	}
}
