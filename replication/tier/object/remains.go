package object

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"sort"
	"strings"

	"github.com/gregor-broker/gregor/storage/remote"
)

// CheckID returns an error unless the store has the id object of the cluster that a folder belongs to, and returns its bytes
// unchanged. IsLost never holds for that error: a store that lacks or garbles everything has lost nothing.
func CheckID(ctx context.Context, store Getter, folder string) error {
	cluster, _, _ := strings.Cut(folder, "/")
	b, err := store.Get(ctx, IDName(cluster), 0, int64(len(cluster)))
	if IsLost(err) || err == nil && string(b) != cluster {
		return fmt.Errorf("%w, or is not mounted: the object %s is missing or wrong", remote.ErrNoBucket, IDName(cluster))
	}
	return err
}

// Remains is what a listing has found of the objects that a lost footer listed. It must not be changed.
type Remains struct {
	groups, objects []Entry
	// end is where these entries end, or 0. lostBytes counts the lost objects after them.
	end, lostBytes int64
	// unreadable is the error of an object that was passed over although it exists, or nil.
	unreadable error
	// provesPart says that the last of objects lists all offsets of a part, and has no erased records.
	provesPart bool
}

const (
	// triedOneByOne is how many objects may fail alone before a rebuild searches for the end of their run. Each takes seconds, and a
	// key of the encryption may cover thousands.
	triedOneByOne = 4
	// mostOverlapping bounds the objects that are tried for the end of a part. The objects of the repair lie among them.
	mostOverlapping = 16
)

// Size is about the memory that the Remains take, in bytes.
func (r *Remains) Size() int64 { return 96 * int64(len(r.groups)+len(r.objects)+2) }

// remains returns what can be found of a group whose footer has failed with the error why.
func (c Chain) remains(ctx context.Context, group Entry, why error) (*Remains, error) {
	rebuild := func() (*Remains, error) {
		if !IsLost(why) && !c.FailsAlone(ctx, group.Ref) {
			return nil, why
		}
		if err := CheckID(ctx, c.Store, c.Folder); err != nil {
			return nil, err
		}
		var unreadable []error
		c.unreadable = &unreadable
		r, err := c.rebuild(ctx, group)
		if err != nil {
			return nil, err
		}
		r.unreadable = cmp.Or(unreadable...)
		return r, CheckID(ctx, c.Store, c.Folder) // the file system may have gone during the search
	}
	if c.Rebuilt != nil {
		return c.Rebuilt(ctx, group.Ref, rebuild)
	}
	return rebuild()
}

func (c Chain) rebuild(ctx context.Context, group Entry) (*Remains, error) {
	if group.IsPart() {
		f, err := c.overlapping(ctx, group)
		if err != nil {
			return nil, err
		}
		if f != nil {
			r, err := c.remainsOf(ctx, group, f.Groups, f.Objects)
			if err == nil {
				r.provesPart = f.Start >= c.Key.Start
			}
			return r, err
		}
	}
	found, err := c.newestIntact(ctx, group)
	if err != nil {
		return nil, err
	}
	return c.choose(ctx, group, found)
}

// overlapping returns a footer that lists all offsets of a part, or nil. An operator may have put back the object that the part was
// cut from, or only the object that has the part's last offset.
func (c Chain) overlapping(ctx context.Context, part Entry) (*Footer, error) {
	last := part.uncut()
	page, err := c.listFrom(ctx, last)
	if err != nil {
		return nil, err
	}
	if f, err := c.listedFooter(ctx, last, page); f != nil || err != nil {
		return f, err
	}
	if page, err = c.listFrom(ctx, part.Name); err != nil {
		return nil, err
	}
	names := slices.DeleteFunc(page.NewestFirst(), func(n Name) bool { return n.End > last.End || n == last || c.Abandoned(n) })
	for _, name := range slices.Backward(names[max(len(names)-mostOverlapping, 0):]) {
		f, err := c.listedFooter(ctx, name, page)
		if err != nil {
			return nil, err
		}
		if f != nil && f.Start < part.Name.End && f.asGroup().Start <= max(part.Start, c.Key.Start) && vouchesFor(part, f.Self()) {
			return f, nil
		}
	}
	return nil, nil
}

// vouchesFor says that an object has the log's records, if it ends no later than the last object of a lost group. That holds if it was
// copied by the leader of that object or by a later leader (rule T3), or if one leader has written the last records of both.
func vouchesFor(lost, e Entry) bool {
	return e.Name.Epoch >= lost.Name.Epoch || e.LastEpoch >= 0 && e.LastEpoch == lost.LastEpoch
}

// listFrom returns one page of the objects of a series that end where an object does, or later.
func (c Chain) listFrom(ctx context.Context, first Name) (Listing, error) {
	page, err := c.Store.List(ctx, c.Folder, c.namesFrom(first.Series, first.End), remote.MaxList)
	listing := Listing{}
	for _, o := range page {
		listing.Add(o)
	}
	maps.DeleteFunc(listing, func(n Name, _ remote.Object) bool { return n.Series != first.Series })
	return listing, err
}

// NewestFirst returns the names by their ends, the highest first. Objects with the same end are in the reverse order of their uploads.
func (l Listing) NewestFirst() []Name {
	return slices.SortedFunc(maps.Keys(l), func(a, b Name) int {
		return cmp.Or(cmp.Compare(b.End, a.End), cmp.Compare(b.Epoch, a.Epoch), cmp.Compare(b.Random, a.Random))
	})
}

// intact returns the footers of the listed objects that want accepts and that are not damaged, in the order of NewestFirst.
func (c Chain) intact(ctx context.Context, listing Listing, want func(Name) bool) (found []*Footer, _ error) {
	for _, name := range listing.NewestFirst() {
		if !want(name) {
			continue
		}
		f, err := c.listedFooter(ctx, name, listing)
		if err != nil {
			return nil, err
		}
		if f != nil {
			found = append(found, f)
		}
	}
	return found, nil
}

// listedFooter returns nil for an object that is lost, or that fails alone.
func (c Chain) listedFooter(ctx context.Context, name Name, listing Listing) (f *Footer, _ error) {
	ref, err := ReadRef(ctx, c.Store, c.Folder, name, listing[name].Size)
	if err == nil {
		f, err = c.footer(ctx, ref)
	}
	switch {
	case err == nil || IsLost(err):
		return f, nil
	case c.FailsAlone(ctx, Ref{Name: name, Bytes: listing[name].Size}):
		*c.unreadable = append(*c.unreadable, err)
		return nil, nil
	}
	return nil, err
}

// newestIntact returns the footer of the newest intact object before the last object of a group, and those of the objects that
// overlap it. The latest leader epoch comes first, and then the highest end.
func (c Chain) newestIntact(ctx context.Context, group Entry) (found []*Footer, _ error) {
	above := max(group.Start, c.Key.Start)
	for below := group.Name.End; above+1 < below; {
		listed, from, err := c.lastListed(ctx, group.Name.Series, above, below)
		if err != nil {
			return nil, err
		}
		names := slices.DeleteFunc(listed.NewestFirst(), func(n Name) bool { return n.Epoch > group.Name.Epoch || c.Abandoned(n) })
		for ; ; names = names[1:] {
			if len(found) == 0 && len(*c.unreadable) >= triedOneByOne {
				names = names[c.failingRun(ctx, names):]
			}
			if len(names) == 0 || names[0].End <= above {
				break
			}
			f, err := c.listedFooter(ctx, names[0], listed)
			if err != nil {
				return nil, err
			}
			if f != nil {
				found, above = append(found, f), max(above, f.Start)
			}
		}
		below = from + 1
	}
	slices.SortStableFunc(found, func(a, b *Footer) int { return cmp.Compare(b.Self().Name.Epoch, a.Self().Name.Epoch) })
	return found, nil
}

// failingRun returns how many of the first objects cannot be read. It doubles its steps and then bisects, so it may pass over a
// readable object among them.
func (c Chain) failingRun(ctx context.Context, names []Name) int {
	readable := func(i int) bool {
		_, err := c.Store.Get(ctx, c.Folder+names[i].String(), 0, 1)
		return err == nil
	}
	low, high := 0, 0
	for high < len(names) && !readable(high) {
		low, high = high+1, 2*high+1
	}
	return low + sort.Search(min(high, len(names))-low, func(i int) bool { return readable(low + i) })
}

// choose makes the Remains from the result of newestIntact.
//
// The objects that a footer lists were in the key when the footer was written. But the footer's own object may never have entered
// the key, and after an unclean election it then has records that the log no longer has. So that object counts only if no later
// leader has copied its offsets, and if
//
//   - the bytes show that nothing but the lost object follows it, or
//   - the same leader has copied it and the lost object, or has written the last records of both.
func (c Chain) choose(ctx context.Context, group Entry, found []*Footer) (*Remains, error) {
	if len(found) == 0 {
		return &Remains{lostBytes: group.AllBytes}, nil
	}
	var proven *Remains
	for _, f := range found {
		self := f.Self()
		if self.Name.Epoch < found[0].Self().Name.Epoch {
			break
		}
		r, err := c.remainsOf(ctx, group, f.Groups, f.Objects)
		if err != nil || !group.IsPart() && r.lostBytes == group.Bytes {
			return r, err
		}
		if proven == nil && vouchesFor(group, self) {
			proven = r
		}
	}
	if proven != nil {
		return proven, nil
	}
	f := slices.MaxFunc(found, func(a, b *Footer) int { return cmp.Compare(a.Start, b.Start) })
	return c.remainsOf(ctx, group, f.Groups, f.Objects[:len(f.Objects)-1])
}

// remainsOf returns the Remains of a group that has these entries, and then only lost objects.
func (c Chain) remainsOf(ctx context.Context, group Entry, groups, objects []Entry) (*Remains, error) {
	r := &Remains{groups: slices.Clone(groups), objects: slices.Clone(objects)}
	for _, entries := range [][]Entry{r.groups, r.objects} {
		for i, e := range entries {
			if r.end = e.Name.End; group.Start < e.Name.End && e.Start < c.Key.Start && c.Key.Start < e.Name.End {
				if err := c.findReplacement(ctx, &entries[i], group.Name.End); err != nil {
					return nil, err
				}
			}
		}
	}
	if i := slices.IndexFunc(r.objects, Entry.IsPart); i >= 0 { // a part is a group, and the entries before this one have expired
		r.groups, r.objects = r.objects[i:i+1:i+1], r.objects[i+1:]
	}
	if r.end >= group.Name.End {
		return r, nil
	}
	c.Rebuilt = nil // a cache may run only so many rebuilds at a time, and this is one of them
	intact, err := c.count(group.Start, func(w walker) error {
		return w.list(ctx, endingAbove(r.groups, group.Start), endingAbove(r.objects, group.Start), group.Name.End)
	})
	r.lostBytes = group.AllBytes - intact
	return r, err
}

// findReplacement updates the entry that has the key's Start, if its object was stored again without the records below that offset.
// Only the lost footer may have listed the replacement. An object that begins at the end of the lost group or later is no replacement:
// it belongs to a repair and lists that very group, so a walk would never end.
func (c Chain) findReplacement(ctx context.Context, e *Entry, groupEnd int64) error {
	page, err := c.listFrom(ctx, e.Name)
	if err != nil {
		return err
	}
	found, err := c.intact(ctx, page, func(n Name) bool { return n.End == e.Name.End && n.Epoch >= e.Name.Epoch && n != e.Name })
	isGroup := e.AllBytes > e.Bytes
	for _, f := range found {
		if all := f.asGroup(); f.Start < groupEnd && e.Start < all.Start && all.Start <= c.Key.Start && (isGroup || all == f.Self()) {
			*e = all
		}
	}
	// The replacement may be lost too. As a part, the entry has each walk look for it again, also after a repair has stored this list.
	if _, exists := page[e.Name]; !exists && !e.IsPart() && e.Name.End < groupEnd {
		e.Bytes, e.FooterBytes = 0, 0
	}
	return err
}

// lastListed returns the last of the objects of a series that end between two offsets, both exclusive: all that end above from. It
// returns none only if there are none. A store lists only upwards, so lastListed bisects the offsets.
func (c Chain) lastListed(ctx context.Context, series, above, below int64) (listed Listing, from int64, _ error) {
	// The last object ends above low, and at or below high.
	low, high, limit := above, below-1, c.namesFrom(series, below)
	for from = low; ; from = low + (high-low)/2 {
		listed = Listing{}
		complete := true
		for o, err := range remote.All(ctx, c.Store, c.Folder, c.namesFrom(series, from+1)) {
			if err != nil {
				return nil, 0, err
			}
			if o.Name > limit {
				break
			}
			name, err := ParseName(strings.TrimPrefix(o.Name, c.Folder))
			if err != nil {
				continue
			}
			if listed[name] = o; len(listed) >= remote.MaxList && name.End > from+1 {
				complete, low = false, name.End-1
				break
			}
		}
		if !complete {
			continue
		}
		if len(listed) > 0 || from == low {
			return listed, from, nil
		}
		high = from
	}
}
