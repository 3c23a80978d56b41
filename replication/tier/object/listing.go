package object

import (
	"context"
	"fmt"
	"iter"
	"strings"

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
					max(item.Start, c.Key.Start), item.Name.End-1, c.Folder, item.Name, remote.ErrNotFound)
			}
			if !yield(item, err) {
				return
			}
		}
	}
}

// Leftovers sorts the listing of a folder for a cleanup. needed has the objects of the key's chain. leftover has the objects of the
// key's series that neither this key nor a later key of the partition can have: uploads that never entered the key, and objects that
// were replaced. Earlier keys may need them. All other objects are either below the key's Start or in an earlier series (see
// Name.NeededBy), or may still enter the key.
//
// An object can no longer enter the key once an object has entered that was stored after it, because a leader stores one object of a
// partition at a time, and gives up what does not build on the newest one. A chain with a loss has no leftovers, because any object
// may be the last copy of its records.
//
// Leftovers reads the footers of the newest object and of the groups, and nothing if the listing has only the newest object.
func (c Chain) Leftovers(ctx context.Context, listing Listing) (needed, leftover map[Name]bool, _ error) {
	head, has := Head(c.Key)
	if !has {
		return nil, nil, nil
	}
	needed, leftover = map[Name]bool{head.Name: true}, map[Name]bool{}
	for name, o := range listing {
		older := name.Epoch < head.Name.Epoch || name.Epoch == head.Name.Epoch && o.Modified.Before(listing[head.Name].Modified)
		if name.Series == c.Key.Series && name.End > c.Key.Start && older {
			leftover[name] = true
		}
	}
	if _, listed := listing[head.Name]; listed && len(listing) == 1 {
		return needed, nil, nil
	}
	for item, err := range c.Verify(ctx, listing) {
		if err != nil {
			return nil, nil, err
		}
		if item.Lost != nil {
			clear(leftover)
		}
		needed[item.Name] = true
		delete(leftover, item.Name)
	}
	return needed, leftover, nil
}
