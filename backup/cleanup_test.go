package backup

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

const labKeep = time.Hour

// cleanUp runs a cleanup, and checks that every restore point that is left can be restored.
func (l *lab) cleanUp() (deleted int) {
	l.t.Helper()
	ctx := l.t.Context()
	deleted, err := l.term.cleanUpOnce(ctx, labKeep)
	must(l.t, err)
	listed, err := listPoints(ctx, l.bucket, labCluster, 0)
	must(l.t, err)
	for _, kept := range listed {
		p, err := readPoint(ctx, l.bucket, labCluster, kept.Name)
		must(l.t, err)
		if findings, err := p.Check(ctx, l.bucket, "", true); len(findings) > 0 || err != nil {
			l.t.Errorf("the restore point %s has lost %q, %v", p.Name, findings, err)
		}
	}
	return deleted
}

// age writes two restore points, and a third one after the time for which they are kept.
func (l *lab) age() {
	l.point()
	l.point()
	time.Sleep(labKeep)
	l.point()
}

// expireFirstObject copies two objects of t-0, writes a restore point, and then lets the first object expire.
func (l *lab) expireFirstObject() (before *Point, expired string) {
	l.produce(0, "a")
	expired = l.copyOut(0, 0)
	before = l.point()
	l.produce(0, "b")
	must(l.t, l.log(0).SetLogStartOffset(1))
	l.copyOut(0, 1)
	return before, expired
}

func TestCleanupDeletesOnlyWhatNoKeptRestorePointNeeds(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		folder := object.Folder(labCluster, labTopic, 0)
		unknown := []string{
			labCluster + "/id", pointsFolder(labCluster) + "000000000000-notes", bundlesFolder(labCluster) + "0/1-0", folder + "notes",
			folder + object.Name{Series: 2, End: 1}.String(), // a new series that has no key yet
			object.Folder(labCluster, metadata.ID{9}, 0) + object.Name{Series: 1, End: 1}.String(),
		}
		for _, name := range unknown {
			must(t, putChecked(t.Context(), l.bucket, name, []byte("x")))
		}
		l.produce(1, "x") // stays in the first bundle
		_, expired := l.expireFirstObject()
		l.point()
		if deleted := l.cleanUp(); deleted > 0 {
			t.Errorf("%d objects were deleted while all restore points are kept", deleted)
		}
		l.age()
		l.cleanUp()
		if left := l.names(""); slices.Contains(left, expired) || len(l.names(pointsFolder(labCluster)+"0000000000")) != 3 {
			t.Errorf("the bucket has %q", left)
		}
		l.wantRestored(l.point(), "b|x")

		l.copyOut(1, 0)
		l.age()
		l.cleanUp()
		if bundles := l.names(bundlesFolder(labCluster) + "00"); len(bundles) > 0 {
			t.Errorf("the bundles %q are left", bundles)
		}

		l.commit(metadata.Op{Kind: metadata.OpDelete, Key: "topics/t"})
		l.apply()
		l.point()
		if l.cleanUp(); !slices.ContainsFunc(l.names(folder), func(name string) bool { return !slices.Contains(unknown, name) }) {
			t.Error("a deleted topic was removed while a restore point has it")
		}
		for _, name := range unknown {
			if !slices.Contains(l.names(""), name) {
				t.Errorf("%s was deleted for being unknown", name)
			}
		}
		l.age()
		if l.cleanUp(); !slices.Equal(l.names(folder), []string{folder + "notes"}) || l.Image().Tier(labTopic, 0) != nil {
			t.Errorf("a deleted topic has left %q, or its key", l.names(folder))
		}
	})
}

func TestCleanupKeepsAnObjectThatOnlyAnOlderRestorePointNeeds(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.copyOut(0, 0)
		l.age()
		older := l.point()
		l.produce(0, "b")
		must(t, l.log(0).SetLogStartOffset(1))
		l.copyOut(0, 1)
		l.point()
		if l.cleanUp() == 0 {
			t.Error("the cleanup has not deleted the expired restore point")
		}
		l.wantRestored(older, "a|")
	})
}

// A wrong retention.ms has expired records. The operator notices it late, and goes back to the restore point before it.
func TestCleanupRightAfterARestoreDeletesNothing(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		good, expired := l.expireFirstObject()
		at := time.Now()
		l.point()
		time.Sleep(2 * labKeep)
		l.point()
		l.point()
		chosen, err := Choose(t.Context(), l.bucket, Selection{At: at})
		must(t, err)
		s, _, err := chosen.Restoration(Seize, time.Now())
		must(t, err)
		restored := l.clone(s.KVs)
		restored.produce(0, "a")
		restored.apply()
		restored.point()
		if deleted := restored.cleanUp(); deleted > 0 {
			t.Errorf("%d objects were deleted", deleted)
		}
		restored.wantRestored(good, "a|")
		restored.age()
		if deleted := restored.cleanUp(); deleted == 0 || !slices.Contains(restored.names(""), expired) {
			t.Errorf("a later cleanup deleted %d objects, and left %q", deleted, restored.names(""))
		}
	})
}

func TestCleanupRestsWhileDeletionIsPausedOrTheBucketIsNotOurs(t *testing.T) {
	for name, stop := range map[string]func(*lab){
		"paused": func(l *lab) {
			l.put("configs/brokers/", map[string]any{"configs": map[string]string{"log.deletion.paused": "true"}})
		},
		"another cluster": func(l *lab) {
			must(l.t, putChecked(l.t.Context(), l.bucket, pointsFolder(labCluster)+pointName(99, 1), []byte("x")))
			l.wantStopped()
		},
	} {
		inLab(t, func(t *testing.T, l *lab) {
			l.expireFirstObject()
			l.age()
			stop(l)
			if deleted, err := l.term.cleanUpOnce(t.Context(), labKeep); deleted > 0 || err != nil {
				t.Errorf("%s: %d objects were deleted, %v", name, deleted, err)
			}
		})
	}
}

func TestAPartitionWithoutALeaderKeepsOnlyItsOwnBundles(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		needed := l.point().Bundles[0]
		l.lead(1, metadata.NoLeader, 1)
		l.apply()
		l.term.restarts = maxRestarts
		for _, value := range []string{"a", "b"} {
			l.produce(0, value)
			l.point()
		}
		l.copyOut(0, 0)
		l.age()
		l.cleanUp()
		if left := l.names(bundlesFolder(labCluster)); !slices.Equal(left, []string{bundlesFolder(labCluster) + needed.name()}) {
			t.Errorf("the bundles %q are left", left)
		}
		l.wantRestored(l.point(), "ab|x")
	})
}

func TestARestorePointNamesNoBundleBetweenThoseThatItNeeds(t *testing.T) {
	var all []Bundle
	for number := range int64(6) {
		all = append(all, Bundle{Point: pointName(number+1, 0), Broker: 1})
	}
	a := &assembly{previous: &Point{Bundles: all}}
	got := a.bundlesOf([]Cut{{Span: Span{1, 1, 1}}, {Earlier: []Span{{1, 1, 2}}, Span: Span{1, 5, 5}}, {Span: Span{2, 1, 6}}, {}})
	if want := []Bundle{all[0], all[1], all[4]}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAFullBucketIsCleanedUpAndTakesRestorePointsAgain(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.keepForAnHour()
		_, expired := l.expireFirstObject()
		l.point()
		full := l.point()
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut && !l.deletedSome() {
				return remote.Full
			}
			return remote.NoFault
		})
		l.whileCoordinating(func() {
			time.Sleep(labKeep / 2)
			if l.Image().Backup().Newest != full.Name || !slices.Contains(l.names(""), expired) {
				t.Errorf("before the restore points expired, the bucket has changed to %q", l.names(""))
			}
		})
		l.term = &term{Service: l.term.Service, interval: time.Minute} // the next coordinator continues to count
		l.whileCoordinating(func() { time.Sleep(labKeep * 7 / 8) })
		if l.Image().Backup().Newest == full.Name || slices.Contains(l.names(""), expired) {
			t.Errorf("the bucket has %q", l.names(""))
		}
		l.wantRestored(l.point(), "b|")
	})
}

func (l *lab) keepForAnHour() {
	for _, b := range l.brokers {
		b.o.Config = configOf(l.t, "remote.storage.url=memory://lab", "remote.backup.enable=true", "remote.storage.keep.ms=3600000")
	}
}

// The bucket has room for two restore points. Each case leaves the cleanup without a restore point that it could go by.
func TestADeletedTopicLeavesAFullBucket(t *testing.T) {
	testutil.OnlyInFull(t, "computes with large data")
	for _, takeOver := range []bool{false, true} {
		inLab(t, func(t *testing.T, l *lab) {
			l.keepForAnHour()
			l.produce(0, "a")
			junk := l.copyOut(0, 0)
			l.point()
			l.point()
			var stored atomic.Int64
			l.bucket.SetRule(func(c remote.Call) remote.Fault {
				if c.Op == remote.OpPut && stored.Load() >= l.term.Deletes().All.Requests {
					return remote.Full
				} else if c.Op == remote.OpPut {
					stored.Add(1)
				}
				return remote.NoFault
			})
			l.whileCoordinating(func() { time.Sleep(2 * labKeep) })
			l.commit(metadata.Op{Kind: metadata.OpDelete, Key: "topics/t"})
			if l.apply(); takeOver {
				must(t, l.term.TakeOver(t.Context(), false))
			}
			l.whileCoordinating(func() { time.Sleep(3 * labKeep) })
			if slices.Contains(l.names(""), junk) {
				t.Errorf("take-over %t: the bucket has %q", takeOver, l.names(""))
			}
		})
	}
}

func TestABucketThatRejectsWritesForAnotherReasonKeepsItsRestorePoints(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.keepForAnHour()
		l.expireFirstObject()
		l.point()
		l.point()
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpPut {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		if l.whileCoordinating(func() { time.Sleep(2 * labKeep) }); l.deletedSome() {
			t.Errorf("the bucket has only %q", l.names(""))
		}
	})
}

func TestABrokerThatNeverReportsKeepsNoBundlesOfTheOthers(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.keepForAnHour()
		l.point()
		l.deliver = func(message []byte, send func() []byte) ([]byte, error) {
			if isStep(message, stepBundle) {
				return nil, errBusy
			}
			return send(), nil
		}
		l.produce(0, "a")
		l.point()
		l.copyOut(0, 0)
		l.age()
		l.age()
		if l.cleanUp(); len(l.names(bundlesFolder(labCluster))) > 0 {
			t.Errorf("the bucket has %q", l.names(""))
		}
	})
}

func (l *lab) deletedSome() bool { return l.term.Deletes().All.Requests > 0 }

// whileCoordinating has the lab's term write restore points and clean up by itself, for as long as a function runs.
func (l *lab) whileCoordinating(run func()) {
	ctx, cancel := context.WithCancel(l.t.Context())
	l.term.attempted = make(chan struct{}, 1)
	var parts sync.WaitGroup
	parts.Go(func() { l.term.writePoints(ctx) })
	parts.Go(func() { l.term.cleanUp(ctx) })
	run()
	cancel()
	parts.Wait()
}

func TestAnObjectThatCannotBeDeletedKeepsNoOtherObject(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(1, "x")
		locked := l.point().Bundles[0]
		l.copyOut(1, 0)
		_, expired := l.expireFirstObject()
		l.age()
		l.bucket.SetRule(func(c remote.Call) remote.Fault {
			if c.Op == remote.OpDelete && strings.HasSuffix(c.Name, locked.name()) {
				return remote.Unavailable
			}
			return remote.NoFault
		})
		if _, err := l.term.cleanUpOnce(t.Context(), labKeep); !errors.Is(err, errNotDeleted) || slices.Contains(l.names(""), expired) {
			t.Errorf("%v, and the bucket has %q", err, l.names(""))
		}
		l.bucket.Fail(remote.NoFault)
		if deleted := l.cleanUp(); deleted != 1 {
			t.Errorf("the next cleanup deleted %d objects", deleted)
		}
	})
}

func TestTheObjectsOfAnAbandonedPastExpire(t *testing.T) {
	for name, later := range map[string]metadata.PartitionID{"topic": {Topic: metadata.ID{9}}, "partition": {Topic: labTopic, Partition: 2}, "series": {Topic: labTopic}} {
		inLab(t, func(t *testing.T, l *lab) {
			l.produce(0, "a")
			l.copyOut(0, 0)
			l.point()
			at := time.Now()
			imported := object.Folder(labCluster, later.Topic, later.Partition) + object.Name{Series: 2, End: 1}.String()
			must(t, putChecked(t.Context(), l.bucket, imported, []byte("x")))
			l.commit(metadata.PutTier(later, metadata.Tier{Folder: later.Topic, Series: 2, Epoch: -1}, 0).Op)
			l.apply()
			l.point()
			chosen, err := Choose(t.Context(), l.bucket, Selection{At: at})
			must(t, err)
			s, _, err := chosen.Restoration(Seize, time.Now())
			must(t, err)
			restored := l.clone(s.KVs)
			restored.produce(0, "a")
			restored.apply()
			restored.point()
			if restored.cleanUp(); !slices.Contains(restored.names(""), imported) {
				t.Errorf("a later %s was deleted while a restore point has it", name)
			}
			restored.age()
			restored.cleanUp()
			if keys := maps.Collect(restored.Image().Tiers()); slices.Contains(restored.names(""), imported) || len(keys) != 1 {
				t.Errorf("after a later %s, the bucket has %q, and the keys are %v", name, restored.names(""), keys)
			}
			restored.wantRestored(restored.point(), "a|")
		})
	}
}

func TestOnlyAllBrokersTogetherLowerTheKeepTime(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		const missing, hour, day = "log.retention.hours=1", keepSetting + "=3600000", keepSetting + "=86400000"
		for _, step := range []struct {
			first, second string
			down          bool
			want          time.Duration
		}{
			{hour, hour, false, time.Hour},
			{hour, day, false, 24 * time.Hour},
			{missing, missing, false, 24 * time.Hour},
			{hour, missing, false, 24 * time.Hour},
			{hour, hour, true, 24 * time.Hour},
			{hour, hour, false, time.Hour},
			{missing, hour, false, time.Hour},
		} {
			l.brokers[1].o.Config = configOf(t, "remote.storage.url=memory://lab", step.first)
			l.brokers[2].o.Config = configOf(t, "remote.storage.url=memory://lab", step.second)
			l.put("brokers/reg/2", map[string]any{"incarnation": metadata.FormatID(metadata.ID{2}), "fenced": step.down})
			if l.point(); l.term.keep() != step.want {
				t.Errorf("%+v: the keep time is %v", step, l.term.keep())
			}
		}
		chosen, err := Choose(t.Context(), l.bucket, Selection{})
		must(t, err)
		s, _, err := chosen.Restoration(Seize, time.Now())
		must(t, err)
		restored := l.clone(s.KVs)
		if restored.point(); restored.term.keep() != time.Hour {
			t.Errorf("after a restore, the keep time is %v", restored.term.keep())
		}
	})
}

func TestObjectsThatNoLeaderOfTheClusterCanUseAreDeleted(t *testing.T) {
	inLab(t, func(t *testing.T, l *lab) {
		l.produce(0, "a")
		l.copyOut(0, 0)
		l.lead(0, 1, 5)
		l.apply()
		folder, stays := object.Folder(labCluster, labTopic, 0), map[object.Name]bool{
			{Series: 1 << 50, End: 9, Epoch: 4}:          false, // of an abandoned past
			{Series: 1 << 50, End: 9, Epoch: 5}:          true,
			{Series: 1 << 50, End: 9, Epoch: 6}:          true,
			{Series: 1 << 50, End: 9, Epoch: 30_000_000}: false, // of a cluster that has lost a take-over
			{Series: 1, End: 9, Epoch: 30_000_000}:       false,
		}
		for name := range stays {
			must(t, putChecked(t.Context(), l.bucket, folder+name.String(), []byte("x")))
		}
		l.age()
		l.cleanUp()
		for name, want := range stays {
			if slices.Contains(l.names(folder), folder+name.String()) != want {
				t.Errorf("%+v stays: want %t", name, want)
			}
		}
	})
}
