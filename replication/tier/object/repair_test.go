package object

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// items returns what a verification finds, and checks that the items have each offset of the key once.
func (h *history) items(seed uint64) (items []Item) {
	h.t.Helper()
	chain, at := Chain{Store: h.store, Folder: folder, Key: &h.key}, h.key.Start
	listing, _ := chain.List(h.t.Context())
	for item, err := range chain.Verify(h.t.Context(), listing) {
		if err != nil || max(item.Start, h.key.Start) != at || item.End <= at {
			h.t.Fatalf("seed %d: after offset %d: %+v, %v", seed, at, item, err)
		}
		items, at = append(items, item), item.End
	}
	if at != h.key.End {
		h.t.Fatalf("seed %d: the walk ended at %d of %d", seed, at, h.key.End)
	}
	return items
}

// takeAway deletes an object, and returns a function that puts the object back.
func (h *history) takeAway(e Entry) (putBack func()) {
	ctx, name := h.t.Context(), folder+e.Name.String()
	content, err := h.store.Get(ctx, name, 0, e.Size())
	if err == nil {
		err = h.store.Delete(ctx, name)
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return func() {
		if err := h.store.Put(ctx, name, remote.Bytes(content), e.Size()); err != nil {
			h.t.Fatal(err)
		}
	}
}

// copyAgain replaces the objects from an offset on, and adds some, in a later leader epoch and in small groups.
func (h *history) copyAgain(r *rand.Rand, from int64) {
	list, err := Chain{Store: h.store, Folder: folder, Key: &h.key}.Before(h.t.Context(), from)
	if err != nil {
		h.t.Fatal(err)
	}
	head, _ := Head(&h.key)
	for end := h.key.End + r.Int64N(8); from < end; from = list.End {
		if len(list.Objects) >= 4 {
			list = &Footer{Groups: append(slices.Clone(list.Groups), groupOf(list.Objects))}
		}
		place := Place{Name: Name{Series: 7, Epoch: head.Name.Epoch + 1}, Previous: list, LogStart: h.key.Start}
		list = put(h.t, h.store, NewBuilder(from, -1), place, batchAt(from+r.Int64N(4), 0, 1))
	}
	h.key.Object, h.key.End, h.key.Bytes = list.Self().InKey(), list.End, list.ListedBytes()
}

// Each repair begins anywhere in the lost objects, so the lists of old and new objects overlap.
func TestRepairsFollowEachOther(t *testing.T) {
	for seed := range uint64(testutil.Cases(100, 10_000)) {
		r := rand.New(rand.NewPCG(seed, 5))
		h := newHistory(t, r, 2+r.IntN(12))
		var away []func()
		putBack := func() {
			for _, back := range away {
				back()
			}
			away = nil
		}
		for range 4 {
			intact := slices.DeleteFunc(h.items(seed), func(item Item) bool { return item.Lost != nil })
			last := r.IntN(len(intact))
			lost := intact[max(last-r.IntN(3), 0) : last+1]
			for i, item := range lost { // an object that was put back may serve several items
				if !slices.ContainsFunc(lost[:i], func(earlier Item) bool { return earlier.Name == item.Name }) {
					away = append(away, h.takeAway(item.Entry))
				}
			}
			first := max(lost[0].Start, h.key.Start)
			if h.copyAgain(r, first+r.Int64N(intact[last].End-first)); r.IntN(2) == 0 {
				putBack()
			}
		}
		putBack()
		for _, item := range h.items(seed) {
			if item.Lost != nil {
				t.Fatalf("seed %d: all objects are back: %v", seed, item.Lost)
			}
		}
	}
}

// The repair began in the first of two lost objects, so the second has none of the missing records.
func TestOnlyTheObjectWithTheMissingRecordsIsPutBack(t *testing.T) {
	h := &history{t: t, store: storeWithID(t)}
	first := put(t, h.store, NewBuilder(0, -1), Place{Name: Name{Series: 7}}, batchAt(8, 0, 1))
	second := put(t, h.store, NewBuilder(10, 0), Place{Name: Name{Series: 7}, Previous: first}, batchAt(18, 0, 1))
	h.key.Series, h.key.Object, h.key.End, h.key.Bytes = 7, second.Self().InKey(), second.End, second.ListedBytes()
	putBack := h.takeAway(first.Self())
	h.takeAway(second.Self())
	if h.copyAgain(rand.New(rand.NewPCG(0, 0)), 5); h.items(0)[0].Lost == nil {
		t.Fatal("nothing is lost")
	}
	putBack()
	if item := h.items(0)[0]; item.Lost != nil || item.Name != first.Self().Name || item.End != 5 {
		t.Errorf("the first item is %+v", item)
	}
}

// The partition went back to offset 10, and skipped to offset 1000. The abandoned past had three more objects.
func TestALossNeverBringsAnAbandonedPastBack(t *testing.T) {
	// After an undelete, the leader epoch may be one that the abandoned past has had.
	for _, epoch := range []int32{1, 100} {
		for lost := range 2 {
			store := storeWithID(t)
			follow := func(previous *Footer, end int64, epoch int32) *Footer {
				return put(t, store, NewBuilder(previous.End, -1), Place{Name: Name{Epoch: epoch}, Previous: previous}, batchAt(end-2, epoch, 1))
			}
			kept := follow(follow(&Footer{}, 4, 0), 10, 0)
			follow(follow(follow(kept, 20, 0), 30, 1), 40, 1)
			h, last := &history{t: t, store: store}, kept
			for i := range lost + 1 {
				last = follow(last, 1010+10*int64(i), epoch)
				h.takeAway(last.Self())
			}
			key := metadata.Tier{Object: last.Self().InKey(), End: last.End, Epoch: epoch, Bytes: last.ListedBytes(), OldestEnd: 4}
			chain := Chain{Store: store, Folder: folder, Key: &key, Gaps: []metadata.Gap{{From: 9, LogEnd: 10, To: 1000}}}
			var readableTo int64
			for item, err := range chain.Walk(t.Context(), Above(0)) {
				if err != nil {
					t.Fatal(err)
				}
				if item.Lost == nil {
					readableTo = item.End
				}
			}
			// After two losses, nothing vouches for the object before them.
			if want := []int64{10, 4}[lost]; readableTo != want {
				t.Errorf("epoch %d, %d lost objects: the records up to %d are readable, want %d", epoch, lost+1, readableTo, want)
			}
		}
	}
}
