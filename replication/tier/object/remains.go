package object

import (
	"cmp"
	"context"
	"fmt"
	"slices"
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
}

// Size is about the memory that the Remains take, in bytes.
func (r *Remains) Size() int64 { return 96 * int64(len(r.groups)+len(r.objects)+2) }

func (c Chain) remains(ctx context.Context, group Entry) (*Remains, error) {
	rebuild := func() (*Remains, error) {
		if err := CheckID(ctx, c.Store, c.Folder); err != nil {
			return nil, err
		}
		found, err := c.newestIntact(ctx, group)
		if err != nil {
			return nil, err
		}
		r, err := c.choose(ctx, group, found)
		if err != nil {
			return nil, err
		}
		return r, CheckID(ctx, c.Store, c.Folder) // the file system may have gone during the search
	}
	if c.Rebuilt != nil {
		return c.Rebuilt(ctx, group.Ref, rebuild)
	}
	return rebuild()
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
		for _, o := range slices.Backward(listed) {
			if o.name.End <= above || o.name.Epoch > group.Name.Epoch {
				continue
			}
			var f *Footer
			ref, err := ReadRef(ctx, c.Store, c.Folder, o.name, o.size)
			if err == nil {
				f, err = c.footer(ctx, ref)
			}
			if err == nil {
				found, above = append(found, f), max(above, f.Start)
			} else if !IsLost(err) {
				return nil, err
			}
		}
		below = from + 1
	}
	slices.SortStableFunc(found, func(a, b *Footer) int { return cmp.Compare(b.Self().Name.Epoch, a.Self().Name.Epoch) })
	return found, nil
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
		if err != nil || r.lostBytes == group.Bytes {
			return r, err
		}
		if proven == nil && (self.Name.Epoch == group.Name.Epoch || self.LastEpoch >= 0 && self.LastEpoch == group.LastEpoch) {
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
	r := &Remains{groups: groups, objects: objects}
	for _, e := range slices.Concat(groups, objects) {
		r.end = e.Name.End
	}
	c.Rebuilt = nil // a cache may run only so many rebuilds at a time, and this is one of them
	intact, err := c.count(group.Start, func(w walker) error { return w.list(ctx, groups, objects, group.Start) })
	r.lostBytes = max(group.AllBytes-intact, 0)
	return r, err
}

type listedObject struct {
	name Name
	size int64
}

// lastListed returns the last of the objects of a series that end between two offsets, both exclusive: all that end above from, in
// their order. It returns none only if there are none. A store lists only upwards, so lastListed bisects the offsets.
func (c Chain) lastListed(ctx context.Context, series, above, below int64) (listed []listedObject, from int64, _ error) {
	firstName := func(end int64) string { return c.Folder + Name{Series: series, End: end}.String() }
	// The last object ends above low, and at or below high.
	low, high := above, below-1
	for from = low; ; from = low + (high-low)/2 {
		listed = listed[:0]
		complete, count := true, 0
		for o, err := range remote.All(ctx, c.Store, c.Folder, strings.TrimSuffix(firstName(from+1), "0")) {
			if err != nil {
				return nil, 0, err
			}
			if o.Name >= firstName(below) {
				break
			}
			if name, err := ParseName(strings.TrimPrefix(o.Name, c.Folder)); err == nil {
				listed = append(listed, listedObject{name, o.Size})
			}
			if count++; count == remote.MaxList && len(listed) > 0 && listed[len(listed)-1].name.End > from+1 {
				complete = false
				break
			}
		}
		switch {
		case !complete:
			low = listed[len(listed)-1].name.End - 1
		case len(listed) > 0 || from == low:
			return listed, from, nil
		default:
			high = from
		}
	}
}
