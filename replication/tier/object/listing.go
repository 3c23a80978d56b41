package object

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

// Listing has objects of one folder.
type Listing map[Name]remote.Object

// Add adds an object of a folder's listing. It ignores a file whose name is not that of an object with records.
func (l Listing) Add(o remote.Object) {
	if name, err := ParseName(o.Name[strings.LastIndexByte(o.Name, '/')+1:]); err == nil {
		l[name] = o
	}
}

// List lists the objects that the key may need, and those of later series. It costs one request for each 1,000 objects.
func (c Chain) List(ctx context.Context) (Listing, error) {
	listing := Listing{}
	for o, err := range remote.All(ctx, c.Store, c.Folder, c.namesFrom(c.Key.Series, c.Key.Start+1)) {
		if err != nil {
			return nil, err
		}
		listing.Add(o)
	}
	return listing, nil
}

// Abandoned says that an object was written after the restore point that the partition has gone back to. Neither the object nor its
// list may stand in for a lost object.
func (c Chain) Abandoned(name Name) bool {
	return slices.ContainsFunc(c.Gaps, func(g metadata.Gap) bool { return g.Abandons(name.End) })
}

// namesFrom sorts right before the names of the objects of a series that end at an offset.
func (c Chain) namesFrom(series, end int64) string {
	return strings.TrimSuffix(c.Folder+Name{Series: series, End: end}.String(), "0")
}

// Verify is Walk for all objects. It also reports an object as lost that the listing lacks, or has with another size. The listing
// must have begun after the key was read. Call CheckID before you act on such a loss.
func (c Chain) Verify(ctx context.Context, listing Listing) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		for item, err := range c.Walk(ctx, Above(0)) {
			if err == nil && item.Lost == nil && listing[item.Name].Size != item.Size() {
				item.Lost = fmt.Errorf("the offsets %d to %d are lost: %s%s: %w, or has another size",
					max(item.Start, c.Key.Start), item.End-1, c.Folder, item.Name, remote.ErrNotFound)
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

// Leftovers returns the objects of a folder's listing that lie within the key's offsets, and that neither this key nor a later key of
// the partition can have: uploads that never entered the key, and objects that were replaced. Earlier keys may need them. For the
// objects below the key's Start and those of earlier series, see Name.NeededBy.
//
// An object can no longer enter the key once an object has entered that was stored after it, because a leader stores one object of a
// partition at a time, and gives up what does not build on the newest one. The names tell that order. The store's times do not,
// because an operator changes them by putting objects back or by copying the bucket. What the later keys have stays in any case. They
// must have been read before the listing.
//
// There are no leftovers if any of the keys has a loss, because any object may be the last copy of its records.
//
// Leftovers reads the footers of the newest object and of the groups, and nothing if the listing has only the newest object.
func (c Chain) Leftovers(ctx context.Context, listing Listing, later ...*metadata.Tier) (map[Name]bool, error) {
	head, has := Head(c.Key)
	if !has || c.Key.HasLoss() || slices.ContainsFunc(later, (*metadata.Tier).HasLoss) {
		return nil, nil
	}
	leftover, series := map[Name]bool{}, c.Key.Series
	for name := range listing {
		if name.Series == series && c.Key.Start < name.End && name.End <= c.Key.End && name.storedBefore(head.Name) {
			leftover[name] = true
		}
	}
	// An object that was put back may have no records of the chain, and yet be the only proof that other objects belong to the chain.
	// The objects that it lists stay with it, because a later loss may make its list the list of the chain. That excludes an
	// object with erased records, for which a walk finds the replacement.
	c.Rebuilt = func(_ context.Context, _ Ref, rebuild func() (*Remains, error)) (*Remains, error) {
		r, err := rebuild()
		if err == nil && r.provesPart {
			for _, e := range slices.Concat(r.groups, r.objects) {
				if e.Start >= c.Key.Start {
					delete(leftover, e.Name)
				}
			}
		}
		return r, err
	}
	for _, key := range append([]*metadata.Tier{c.Key}, later...) {
		if c.Key = key; len(leftover) == 0 || key.Series != series {
			continue
		}
		for item, err := range c.Verify(ctx, listing) {
			if err != nil || item.Lost != nil {
				return nil, err
			}
			delete(leftover, item.Name)
		}
	}
	return leftover, nil
}
