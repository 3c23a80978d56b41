package object

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sort"
	"strings"
	"testing"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// history is a folder as leaders leave it: a chain, and objects that never entered the key.
type history struct {
	t     *testing.T
	store *remote.Memory
	key   metadata.Tier
	chain []Entry
	// strays has the objects outside the chain, and says whether the log has their records.
	strays map[Name]bool
}

func storeWithID(t *testing.T) *remote.Memory {
	store := remote.NewMemory()
	if err := store.Put(t.Context(), IDName("cluster"), strings.NewReader("cluster\n"), 8); err != nil {
		t.Fatal(err)
	}
	return store
}

// newHistory gives the objects random numbers, as version 0.4 does.
func newHistory(t *testing.T, r *rand.Rand, objects int) *history {
	return newNumberedHistory(t, r, objects, r.Uint64)
}

func risingNumbers() func() uint64 {
	var last uint64
	return func() uint64 {
		last++
		return last
	}
}

func newNumberedHistory(t *testing.T, r *rand.Rand, objects int, number func() uint64) *history {
	h := &history{t: t, store: storeWithID(t), key: metadata.Tier{Series: 7, Epoch: -1}, strays: map[Name]bool{}}
	var last *Footer
	var epoch int32
	upload := func(batches int64) *Footer {
		b := NewBuilder(h.key.End, h.key.Epoch)
		place := Place{Name: Name{Series: 7, Epoch: epoch, Random: number()}, Previous: last, LogStart: h.key.Start}
		if last != nil && len(last.Objects) >= 4 { // small groups, so that few objects give many cases
			place.Previous = &Footer{Groups: append(slices.Clone(last.Groups), groupOf(last.Objects))}
		}
		return put(t, h.store, b, place, batchAt(h.key.End+2*(batches-1), epoch, r.IntN(5000)))
	}
	for len(h.chain) < objects {
		batches := 1 + r.Int64N(3)
		switch r.IntN(5) {
		case 0: // a leader is deposed, and the next one has other records
			h.strays[upload(1+r.Int64N(6)).Self().Name] = false
			epoch++
			continue
		case 1: // an upload is repeated
			h.strays[upload(1+r.Int64N(batches)).Self().Name] = true
		}
		last = upload(batches)
		e := last.Self()
		h.chain = append(h.chain, e)
		h.key.Object, h.key.End, h.key.Epoch, h.key.Bytes = e.InKey(), e.Name.End, e.LastEpoch, h.key.Bytes+e.Bytes
		h.key.OldestEnd = h.chain[0].Name.End
	}
	for h.key.Start = r.Int64N(h.key.End/2 + 1); h.chain[0].Name.End <= h.key.Start; h.key.OldestEnd = h.chain[0].Name.End {
		h.key.Bytes, h.chain = h.key.Bytes-h.chain[0].Bytes, h.chain[1:]
	}
	return h
}

// lose deletes an object, or cuts it off.
func (h *history) lose(r *rand.Rand, e Entry) {
	err := h.store.Delete(h.t.Context(), folder+e.Name.String())
	if err == nil && r.IntN(2) == 0 {
		err = h.store.Put(h.t.Context(), folder+e.Name.String(), bytes.NewReader(make([]byte, e.Size())), r.Int64N(e.Size()+1))
	}
	if err != nil {
		h.t.Fatal(err)
	}
}

func TestAWalkSurvivesLostObjects(t *testing.T) {
	for seed := range uint64(testutil.Cases(400, 20_000)) {
		r := rand.New(rand.NewPCG(seed, 0))
		h := newHistory(t, r, 1+r.IntN(16))
		lost := map[Name]bool{}
		for range r.IntN(5) {
			e := h.chain[max(r.IntN(len(h.chain)), r.IntN(len(h.chain)))]
			h.lose(r, e)
			lost[e.Name] = true
		}
		store := remote.NewFaulty(h.store)
		next, yielded := h.key.Start, map[Name]bool{}
		for item, err := range (Chain{Store: store, Folder: folder, Key: &h.key}).Walk(t.Context(), Above(0)) {
			if err != nil || max(item.Start, h.key.Start) != next || item.Name.End <= next || item.Lost != nil && !IsLost(item.Lost) {
				t.Fatalf("seed %d: after offset %d: %+v, %v", seed, next, item, err)
			}
			if inLog, stray := h.strays[item.Name]; stray && !inLog {
				t.Fatalf("seed %d: %s has the records of a deposed leader", seed, item.Name)
			}
			next, yielded[item.Name] = item.Name.End, item.Lost == nil
		}
		if next != h.key.End || len(lost) == 0 && store.Count(remote.OpList) > 0 {
			t.Fatalf("seed %d: the walk ended at %d of %d, after %d listings", seed, next, h.key.End, store.Count(remote.OpList))
		}
		for i, e := range h.chain {
			// After several losses and a change of the leader, nothing may vouch for the object before a lost one.
			unproven := len(lost) > 1 && i+1 < len(h.chain) && lost[h.chain[i+1].Name]
			if !lost[e.Name] && !yielded[e.Name] && !unproven {
				t.Fatalf("seed %d: the intact object %s was not found", seed, e.Name)
			}
		}
	}
}

// An object that begins anywhere in a damaged chain lists all that was readable before it. A lost object that is put back is found.
func TestAnObjectFollowsALoss(t *testing.T) {
	for seed := range uint64(testutil.Cases(200, 10_000)) {
		r := rand.New(rand.NewPCG(seed, 1))
		h := newHistory(t, r, 1+r.IntN(12))
		lost := h.chain[max(r.IntN(len(h.chain)), r.IntN(len(h.chain)))]
		content, err := h.store.Get(t.Context(), folder+lost.Name.String(), 0, lost.Size())
		if err != nil {
			t.Fatal(err)
		}
		h.lose(r, lost)
		from := max(lost.Start+r.Int64N(lost.Name.End-lost.Start+1), h.key.Start)
		chain := Chain{Store: h.store, Folder: folder, Key: &h.key}
		previous, err := chain.Before(t.Context(), from)
		if err != nil {
			t.Fatal(err)
		}
		next := put(t, h.store, NewBuilder(from, 99), Place{Name: Name{Series: 7, Epoch: 99}, Previous: previous}, batchAt(from, 99, 1)).Self()
		h.key.Object, h.key.End = next.InKey(), next.Name.End
		check := func(lostFrom int64) {
			t.Helper()
			listing, _ := chain.List(t.Context())
			at := h.key.Start
			for item, err := range chain.Verify(t.Context(), listing) {
				inLog, stray := h.strays[item.Name]
				if err != nil || item.Start > at || stray && !inLog || item.Lost != nil && (at < lostFrom || item.Name.End > from) {
					t.Fatalf("seed %d: after offset %d: %+v, %v", seed, at, item, err)
				}
				at = item.Name.End
			}
			if at != h.key.End {
				t.Fatalf("seed %d: the walk ended at %d of %d", seed, at, h.key.End)
			}
		}
		check(lost.Start)
		if err := h.store.Put(t.Context(), folder+lost.Name.String(), bytes.NewReader(content), lost.Size()); err != nil {
			t.Fatal(err)
		}
		check(h.key.End)
	}
}

// The oldest object is replaced twice. Then any one object is lost, and costs only its own offsets.
func TestTheOldestObjectIsReplaced(t *testing.T) {
	for seed := range uint64(testutil.Cases(200, 10_000)) {
		r := rand.New(rand.NewPCG(seed, 3))
		h := newHistory(t, r, 1+r.IntN(14))
		chain := Chain{Store: h.store, Folder: folder, Key: &h.key}
		for round := range int32(2) {
			path, err := chain.PathToStart(t.Context())
			if err != nil || len(path) > 3 || path[0].End != h.key.OldestEnd {
				t.Fatalf("seed %d: %d footers: %v", seed, len(path), err)
			}
			var last *Footer
			for _, old := range path {
				from, place := h.key.Start, Place{Name: Name{Series: 7, Epoch: 100 + round}}
				if last != nil {
					from, place.Previous = old.Start, old.Relisted(last)
				} else if from == old.Start {
					break
				}
				last = put(t, h.store, NewBuilder(from, -1), place, batchAt(old.End-2, old.Self().LastEpoch, 1))
				h.key.Object, h.key.Bytes = last.Self().InKey(), h.key.Bytes+last.Self().Bytes-old.Self().Bytes
				if err := h.store.Delete(t.Context(), folder+old.Self().Name.String()); err != nil {
					t.Fatal(err)
				}
			}
			if round == 0 {
				h.key.Start = min(h.key.Start+1, h.key.OldestEnd-1)
			}
		}
		readable := func() (objects []Entry) {
			listing, _ := chain.List(t.Context())
			for item, err := range chain.Verify(t.Context(), listing) {
				if err != nil {
					t.Fatal(err)
				}
				if item.Lost == nil {
					objects = append(objects, item.Entry)
				}
			}
			return objects
		}
		all := readable()
		if bytes, _ := chain.BytesAbove(t.Context(), h.key.Start); len(all) != len(h.chain) || all[0].Start != h.key.Start || bytes != h.key.Bytes {
			t.Fatalf("seed %d: the key %+v has %d bytes in %+v", seed, h.key, bytes, all)
		}
		if h.lose(r, all[r.IntN(len(all))]); len(readable()) < len(all)-1 {
			t.Fatalf("seed %d: of %+v, only %+v are left", seed, all, readable())
		}
	}
}

func TestLeftovers(t *testing.T) {
	for seed := range uint64(testutil.Cases(50, 2000)) {
		r, number := rand.New(rand.NewPCG(seed, 2)), risingNumbers()
		h := newNumberedHistory(t, r, 2+r.IntN(12), number)
		chain, head := Chain{Store: h.store, Folder: folder, Key: &h.key}, h.chain[len(h.chain)-1].Name
		listing, _ := chain.List(t.Context())
		for _, name := range listing.NewestFirst() { // an operator has put objects back
			listing[name] = remote.Object{Size: listing[name].Size, Modified: time.Unix(r.Int64N(100), 0)}
		}
		// These were stored after the newest object, so they may be part of a repair that is under way.
		listing[Name{7, head.End, head.Epoch, number()}], listing[Name{7, head.End, head.Epoch + 1, 1}] = remote.Object{}, remote.Object{}
		want := map[Name]bool{}
		for name := range h.strays {
			if h.key.Start < name.End && name.End <= h.key.End {
				want[name] = true
			}
		}
		leftover, err := chain.Leftovers(t.Context(), listing)
		if err != nil || !maps.Equal(leftover, want) {
			t.Fatalf("seed %d: the leftovers are %v, not %v: %v", seed, leftover, want, err)
		}
		marked := h.key
		marked.Damaged = true
		if leftover, err = chain.Leftovers(t.Context(), listing, &marked); err != nil || len(leftover) > 0 {
			t.Fatalf("seed %d: during a repair, the leftovers are %v: %v", seed, leftover, err)
		}
		delete(listing, h.chain[r.IntN(len(h.chain))].Name)
		if leftover, err = chain.Leftovers(t.Context(), listing); err != nil || len(leftover) > 0 {
			t.Fatalf("seed %d: a chain with a loss has the leftovers %v: %v", seed, leftover, err)
		}
	}
}

// An operator has copied the bucket or has put objects back, so the times of the objects mean nothing.
func TestLeftoversSpareLaterKeysWhateverTheTimes(t *testing.T) {
	for seed := range uint64(testutil.Cases(100, 2000)) {
		r := rand.New(rand.NewPCG(seed, 4))
		h := newHistory(t, r, 2+r.IntN(12))
		kept, last := h.key, h.chain[r.IntN(len(h.chain))]
		kept.Object, kept.End = last.InKey(), last.Name.End
		// The present key has a replacement of the newest object, and no longer has the objects before it.
		newest := h.chain[len(h.chain)-1]
		again := put(t, h.store, NewBuilder(newest.Name.End-2, -1), Place{Name: Name{Series: 7, Epoch: newest.Name.Epoch}}, batchAt(newest.Name.End-2, 0, 1)).Self()
		h.key.Object, h.key.Start = again.InKey(), again.Start
		chain := Chain{Store: h.store, Folder: folder, Key: &kept}
		listing, _ := chain.List(t.Context())
		for _, name := range listing.NewestFirst() {
			listing[name] = remote.Object{Size: listing[name].Size, Modified: time.Unix(r.Int64N(100), 0)}
		}
		leftover, err := chain.Leftovers(t.Context(), listing, &h.key)
		if err != nil || slices.ContainsFunc(append(h.chain, again), func(e Entry) bool { return leftover[e.Name] }) {
			t.Fatalf("seed %d: the leftovers are %v: %v", seed, leftover, err)
		}
	}
}

// crowded lists many objects that it does not have.
type crowded struct {
	remote.Store
	objects int
}

func (c crowded) List(ctx context.Context, prefix, after string, limit int) (page []remote.Object, _ error) {
	name := func(n int) string { return folder + Name{End: int64(2 * n)}.String() }
	for n := sort.Search(c.objects, func(n int) bool { return name(n) > after }); n < c.objects && len(page) < limit; n++ {
		page = append(page, remote.Object{Name: name(n)})
	}
	if len(page) == limit {
		return page, nil
	}
	rest, err := c.Store.List(ctx, prefix, after, limit-len(page))
	return append(page, rest...), err
}

func TestALossInALargeFolderCostsFewRequests(t *testing.T) {
	const objects = 100_000
	memory := storeWithID(t)
	older := &Footer{Groups: []Entry{{Ref: Ref{Name: Name{End: 2 * objects}}}}}
	intact := put(t, memory, NewBuilder(2*objects, 0), Place{Previous: older}, batchAt(2*objects, 0, 1))
	head := Ref{Name: Name{End: 2*objects + 4}, FooterBytes: 100}
	store := remote.NewFaulty(crowded{memory, objects})
	chain := Chain{Store: store, Folder: folder, Key: &metadata.Tier{Object: head.InKey(), End: head.Name.End, OldestEnd: 2}}
	var items []Item
	for item, err := range chain.Walk(t.Context(), Above(2*objects)) {
		if items = append(items, item); err != nil {
			t.Fatal(err)
		}
	}
	requests := store.Count(remote.OpList) + store.Count(remote.OpGet)
	if len(items) != 2 || items[0].Entry != intact.Self() || items[1].Lost == nil || items[1].Start != intact.End || requests > 14 {
		t.Errorf("%+v after %d requests", items, requests)
	}
}

func TestAStoreThatLacksOrGarblesEverythingHasLostNothing(t *testing.T) {
	h := newHistory(t, rand.New(rand.NewPCG(1, 0)), 5)
	garbled := remote.NewFaulty(h.store)
	garbled.Fail(remote.Damaged)
	for _, store := range []remote.Store{remote.NewMemory(), garbled} {
		var last error
		for item, err := range (Chain{Store: store, Folder: folder, Key: &h.key}).Walk(t.Context(), Above(0)) {
			if last = err; err == nil {
				t.Errorf("the walk yields %+v", item)
			}
		}
		if !errors.Is(last, remote.ErrNoBucket) || IsLost(last) {
			t.Errorf("the walk ends with %v", last)
		}
	}
}
