package backup

import (
	"slices"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/replication/tier/object"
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
		l.term.unsettled = unsettledTries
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
	got := a.bundlesOf([]Cut{{Broker: 1, First: 1, Last: 2}, {Broker: 1, First: 1, Last: 1}, {Broker: 1, First: 5, Last: 5}, {Broker: 2, First: 1, Last: 6}, {}})
	if want := []Bundle{all[0], all[1], all[4]}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
