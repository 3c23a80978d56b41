package tier

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/replication/tier/object"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/flakystore"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// unreadable returns the offsets of the key for which a reader gets an error. It checks that the key has each other offset.
func (l *copyLab) unreadable() (offsets []int64) {
	l.t.Helper()
	key, ctx := l.key(), l.t.Context()
	next := key.Start
	for item, err := range (object.Chain{Store: l.memory, Folder: l.folder(), Key: &key}).Walk(ctx, object.Above(0)) {
		l.must(err)
		if max(item.Start, key.Start) != next {
			l.t.Fatalf("%+v follows offset %d", item, next)
		}
		if item.Lost == nil {
			_, item.Lost = object.ReadFooter(ctx, l.memory, l.folder(), item.Ref)
		}
		for ; next < item.End; next++ {
			if item.Lost != nil {
				offsets = append(offsets, next)
			}
		}
	}
	if next != key.End {
		l.t.Fatalf("the objects end at %d, and the key at %d", next, key.End)
	}
	return offsets
}

func (l *copyLab) lose(f *object.Footer) {
	l.must(l.memory.Delete(l.t.Context(), l.folder()+f.Self().Name.String()))
}

// takeAway deletes the objects whose names have a prefix, and returns a function that puts them back.
func (l *copyLab) takeAway(prefix string) (putBack func()) {
	ctx, saved := l.t.Context(), map[string][]byte{}
	for o, err := range remote.All(ctx, l.memory, "", "") {
		if l.must(err); strings.HasPrefix(o.Name, prefix) {
			saved[o.Name], err = l.memory.Get(ctx, o.Name, 0, o.Size)
			l.must(errors.Join(err, l.memory.Delete(ctx, o.Name)))
		}
	}
	return func() {
		for name, content := range saved {
			l.must(l.memory.Put(ctx, name, remote.Bytes(content), int64(len(content))))
		}
	}
}

// markDamaged does what the verification of the bucket does.
func (l *copyLab) markDamaged() {
	key := l.key()
	key.Damaged = true
	l.setKey(key)
}

func offsetsFrom(from, to int64) (offsets []int64) {
	for ; from < to; from++ {
		offsets = append(offsets, from)
	}
	return offsets
}

func TestALossCostsOnlyTheRecordsThatTheDiskLacks(t *testing.T) {
	for seed := range uint64(testutil.Cases(5, 500)) {
		r := rand.New(rand.NewPCG(seed, 0))
		withCopier(t, "", fmt.Sprint(tieredTopic, "local.retention.bytes=", 1+r.IntN(40_000)), func(t *testing.T, l *copyLab) {
			for range 4 {
				l.produce(10 + r.IntN(3)*5)
				if l.wait(12 * time.Second); r.IntN(3) == 0 {
					l.elect(1)
				}
			}
			l.wait(30 * time.Second)
			_, footers := l.copied()
			localStart, before := l.log().LogStartOffset(), l.key()
			var want []int64
			first := min(r.IntN(len(footers)+1), len(footers)-1)
			for i, f := range footers {
				if i == first || i > first+1 && r.IntN(3) == 0 {
					l.lose(f)
					want = append(want, offsetsFrom(f.Start, min(f.End, localStart))...)
				}
			}
			// The loss becomes known, but cannot be repaired for longer than local retention.
			l.store.SetRule(func(c remote.Call) remote.Fault {
				if c.Op == remote.OpList {
					return remote.Unavailable
				}
				return remote.NoFault
			})
			if first < len(footers)-1 || r.IntN(2) == 0 {
				l.markDamaged()
			}
			l.produce(11)
			l.wait(5 * time.Second)
			l.configure(shortDisk)
			if l.wait(30 * time.Second); l.log().LogStartOffset() != localStart || !l.key().Damaged {
				t.Fatalf("seed %d: the disk began at %d, and begins at %d with the key %+v", seed, localStart, l.log().LogStartOffset(), l.key())
			}
			l.store.Fail(remote.NoFault)
			l.produce(10)
			l.wait(2 * time.Minute)
			key, end := l.key(), l.log().LogEndOffset()
			if got := l.unreadable(); !slices.Equal(got, want) || key.Damaged || key.Start != before.Start || key.End < end-10 || l.log().Segments() > 1 {
				t.Fatalf("seed %d: the offsets %v are lost, want %v; key %+v, %d segments up to %d", seed, got, want, key, l.log().Segments(), end)
			}
		})
	}
}

// The cluster has failed over to a replica of the bucket that lags, and the leader changes during the repair.
func TestTheNewestObjectsAreLostTogether(t *testing.T) {
	for intact := range 5 {
		withCopier(t, "", tieredTopic+"local.retention.bytes=20000", func(t *testing.T, l *copyLab) {
			for range 5 {
				l.produce(15)
				l.wait(20 * time.Second)
			}
			_, footers := l.copied()
			localStart := l.log().LogStartOffset()
			for _, f := range footers[intact:] {
				l.lose(f)
			}
			l.configure("local.retention.bytes=-1")
			l.produce(10)
			l.copier.Wake(l.p)
			for began := time.Now(); !l.key().Damaged && time.Since(began) < time.Minute; {
				l.wait(10 * time.Millisecond)
			}
			l.wait(time.Duration(intact) * 2 * flakystore.Latency)
			l.elect(1)
			l.wait(time.Minute)
			want := offsetsFrom(footers[intact].Start, localStart)
			if got := l.unreadable(); !slices.Equal(got, want) || l.key().Damaged || l.key().End != 85 {
				t.Errorf("with %d intact objects, the offsets %v are lost, want %v; key %+v", intact, got, want, l.key())
			}
		})
	}
}

// The controller has stored the repaired key, and its response was lost.
func TestARepairThatSeemsToHaveFailedDelaysNoErasure(t *testing.T) {
	withCopier(t, shortKeep, tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(15)
		l.wait(5 * time.Second)
		l.failController(kerr.RequestTimedOut)
		l.markDamaged()
		l.wait(l.copier.interval + 5*time.Second)
		key := l.key()
		key.Damaged = false
		l.setKey(key)
		l.failController(nil)
		l.wait(time.Minute)
		l.deleteRecords(4)
		if l.wait(3 * time.Minute); l.cleanUp() != 4 {
			t.Errorf("the bucket begins at %d", l.cleanUp())
		}
	})
}

// A controller of version 0.4 drops the fields that it does not know.
func TestALossIsRepairedUnderAnOldController(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.mu.Lock()
		l.oldController = true
		l.mu.Unlock()
		for range 2 {
			l.produce(15)
			l.wait(5 * time.Second)
		}
		_, footers := l.copied()
		l.lose(footers[1])
		l.produce(15)
		l.wait(time.Minute)
		l.expect(0, 45, 0)

		// The mark of a newer coordinator cannot be removed, and costs one listing.
		listings := l.store.Count(remote.OpList)
		l.markDamaged()
		if l.wait(5 * time.Minute); l.store.Count(remote.OpList) != listings+1 {
			t.Errorf("%d listings", l.store.Count(remote.OpList)-listings)
		}
		l.produce(10)
		if l.wait(5 * time.Second); l.key().Damaged || l.key().End != 55 {
			t.Errorf("the key is %+v", l.key())
		}
	})
}

func TestRetentionPassesALoss(t *testing.T) {
	withCopier(t, "", shortDisk, func(t *testing.T, l *copyLab) {
		for range 3 {
			l.produce(15)
			l.wait(time.Minute)
		}
		_, footers := l.copied()
		l.lose(footers[2])
		l.configure("retention.ms=100000")
		if l.wait(35 * time.Second); l.key().Start != 30 || l.key().OldestEnd != 40 || !slices.Equal(l.unreadable(), offsetsFrom(30, 40)) {
			t.Errorf("the disk had the offsets from 40 on, and the key is %+v", l.key())
		}
	})
}

// A bucket that was emptied looks the same, so the disk keeps its records meanwhile.
func TestAMissingMountIsNoLoss(t *testing.T) {
	withCopier(t, "", tieredTopic, func(t *testing.T, l *copyLab) {
		l.produce(15)
		l.wait(5 * time.Second)
		want := l.key()
		mount := l.takeAway("")
		l.produce(10)
		l.wait(5 * time.Second)
		l.configure(shortDisk)
		l.wait(recovery)
		if want.Damaged, want.Revision = true, l.key().Revision; l.key() != want || l.log().LogStartOffset() != 0 {
			t.Errorf("the disk begins at %d, and the key is %+v, want %+v", l.log().LogStartOffset(), l.key(), want)
		}
		mount()
		l.wait(recovery)
		if l.expect(0, 25, 20); l.copier.Stats().All.Objects != 2 || l.p.Tier().HasLoss() {
			t.Errorf("%d objects were stored for the key %+v", l.copier.Stats().All.Objects, l.key())
		}
	})
}
