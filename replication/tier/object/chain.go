package object

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage/remote"
)

// IsLost says that the store has responded, and that an object is missing or is not what was written. A file system that is not
// mounted gives the same errors, so call CheckID before you report a loss.
func IsLost(err error) bool {
	if errors.Is(err, remote.ErrUnavailable) {
		return false // also a response that was cut off
	}
	return errors.Is(err, remote.ErrNotFound) || errors.Is(err, remote.ErrShort) || errors.Is(err, ErrDamaged)
}

// Chain is the objects of one tier key. It keeps no state, so a caller makes one for each use.
//
// A caller with a cache of footers sets Footers and Rebuilt. Footers serves the footers that are intact. Rebuilt
// keeps the result of rebuild under the name of the lost object, and runs one rebuild for all who wait. That result also serves later
// keys of the partition. Keep it for a minute or so and no longer, because an operator may put objects back. Cache no errors.
type Chain struct {
	Store  remote.Store
	Folder string
	Key    *metadata.Tier
	// Gaps are those of the partition. The folder still has the objects of the past that a restore or an undelete has abandoned, and
	// only the gaps tell them from the objects of the log.
	Gaps []metadata.Gap
	// Footers is optional. Without it, each footer is read from Store.
	Footers Footers
	// Rebuilt is optional. Without it, each walk that meets a lost footer lists the folder.
	Rebuilt func(ctx context.Context, lost Ref, rebuild func() (*Remains, error)) (*Remains, error)

	// unreadable has the errors of the objects that a rebuild has passed over.
	unreadable *[]error
}

// Item is an object of a chain, or a range of offsets whose records are lost.
type Item struct {
	Entry
	// End is where the next item begins. It is Name.End, except for an object whose last records a repair has copied
	// again. Start, too, may lie within such an object. AllBytes is then an estimate for the offsets from Start to End.
	End int64
	// Lost says why the offsets from Start to End, exclusive, cannot be read, and is nil for an object. IsLost holds for it, unless the
	// store keeps failing in another way for these objects alone. The times and the epoch of a lost range are upper bounds.
	Lost error
}

// Walk yields the objects of the key that want accepts, the oldest first. An error is the last item. want is also asked about groups
// and lost ranges, and must accept a group if it accepts one of its objects. What ends at or below the key's Start is left out.
//
// If the footer of the newest object or of a group is lost or fails alone, Walk finds the objects before it in a listing of the folder,
// yields the lost range, and goes on. That takes about seven requests, and one more for each doubling of the folder beyond 1,000
// objects. A walk that meets no loss reads only the footers of the newest object and of the groups that want accepts.
//
// Walk does not touch the other objects. If IsLost holds for the error of reading one, its own offsets are lost, and the caller
// can go on with the next item. A store without the id object gives the error remote.ErrNoBucket, and never a lost range.
func (c Chain) Walk(ctx context.Context, want func(Entry) bool) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		if c.Key == nil || c.Key.Start >= c.Key.End {
			return
		}
		whole, err := c.whole()
		if err == nil {
			err = walker{c, want, func(item Item) bool { return yield(item, nil) }}.group(ctx, whole)
		}
		if err != nil && !errors.Is(err, errStopped) {
			yield(Item{}, err)
		}
	}
}

// whole describes all objects of the key as one group. Its Start is an offset of the first object that the key's Bytes count.
func (c Chain) whole() (Entry, error) {
	head, ok := Head(c.Key)
	if !ok {
		return Entry{}, damaged("the tier key names the object %q", c.Key.Object.Name)
	}
	k := c.Key
	return Entry{
		Ref: head, Start: min(k.Start, max(k.OldestEnd-1, 0)), AllBytes: k.Bytes, MaxTimestamp: k.TimestampBound(), Age: k.Newest, LastEpoch: k.Epoch,
	}, nil
}

// BytesAbove counts the objects that end above an offset, including the lost ones. It reads at most two footers if they are intact.
func (c Chain) BytesAbove(ctx context.Context, offset int64) (int64, error) {
	whole, err := c.whole()
	if err != nil {
		return 0, err
	}
	return c.count(offset, func(w walker) error { return w.group(ctx, whole) })
}

func (c Chain) count(offset int64, walk func(walker) error) (bytes int64, err error) {
	// A group that lies wholly above the offset is counted without being opened.
	straddles := func(e Entry) bool {
		if e.Start >= offset {
			bytes += e.AllBytes
		}
		return e.Start < offset && e.Name.End > offset
	}
	err = walk(walker{c, straddles, func(item Item) bool {
		bytes += item.AllBytes
		return true
	}})
	return bytes, err
}

func (c Chain) footer(ctx context.Context, ref Ref) (*Footer, error) {
	if ref.IsPart() {
		return nil, fmt.Errorf("%s%s, and maybe objects before it: %w", c.Folder, ref.uncut(), remote.ErrNotFound)
	}
	if c.Footers != nil {
		return c.Footers(ctx, ref)
	}
	return ReadFooter(ctx, c.Store, c.Folder, ref)
}

// FailsAlone is for a footer whose read has failed in another way than IsLost describes. It says whether the read fails once more,
// although the store serves the id object and lists the folder. Some stores report a damaged object as unavailable, and an object may
// be archived or denied for good.
func (c Chain) FailsAlone(ctx context.Context, ref Ref) bool {
	if CheckID(ctx, c.Store, c.Folder) != nil {
		return false
	}
	if _, err := c.Store.List(ctx, c.Folder, "", 1); err != nil {
		return false
	}
	_, err := c.Store.Get(ctx, c.Folder+ref.Name.String(), ref.Size()-1, 1)
	return err != nil && ctx.Err() == nil
}

var errStopped = errors.New("the caller has ended the walk")

type walker struct {
	Chain
	want  func(Entry) bool
	yield func(Item) bool
}

// open returns what the footer of a group's last object lists of that group, or else what remains of the group and the lost range
// after that. All users of a chain look into a group in this way, so they all see the same entries, without gaps or overlaps.
func (c Chain) open(ctx context.Context, group Entry) (groups, objects []Entry, lost Item, _ error) {
	f, why := c.footer(ctx, group.Ref)
	if why == nil {
		groups, objects = c.within(group, f.Groups, f.Objects)
		return groups, objects, lost, nil
	}
	r, err := c.remains(ctx, group, why)
	if err != nil {
		return nil, nil, lost, err
	}
	if from := max(r.end, group.Start, c.Key.Start); from < group.Name.End {
		what := "are lost"
		if why = cmp.Or(r.unreadable, why); !IsLost(why) {
			what = "cannot be read"
		}
		lost = Item{Entry: group, End: group.Name.End, Lost: fmt.Errorf("the offsets %d to %d %s: %w", from, group.Name.End-1, what, why)}
		lost.Start, lost.AllBytes = from, max(r.lostBytes, 0)
	}
	groups, objects = c.within(group, r.groups, r.objects)
	return groups, objects, lost, nil
}

// within cuts a list to the offsets of a group. The list may be that of an object from before a repair, whose entries begin and end
// elsewhere. The oldest entry of the key keeps its Start, which tells whether it has erased records.
func (c Chain) within(group Entry, groups, objects []Entry) (_, _ []Entry) {
	start, end := max(group.Start, c.Key.Start), group.Name.End
	groups, objects = beginningBelow(endingAbove(groups, start), end), beginningBelow(endingAbove(objects, start), end)
	if start > c.Key.Start {
		groups, objects = beginningAt(groups, start), beginningAt(objects, start)
	}
	if last := len(groups) - 1; last >= 0 && groups[last].Name.End > end {
		groups = append(slices.Clone(groups[:last]), groups[last].upTo(end))
	}
	if last := len(objects) - 1; last >= 0 && objects[last].Name.End > end {
		objects = slices.Clone(objects)
		objects[last].AllBytes = objects[last].upTo(end).AllBytes
	}
	return groups, objects
}

func (w walker) group(ctx context.Context, group Entry) error {
	groups, objects, lost, err := w.open(ctx, group)
	if err == nil {
		err = w.list(ctx, groups, objects, group.Name.End)
	}
	if err == nil && lost.Lost != nil && w.want(lost.Entry) && !w.yield(lost) {
		return errStopped
	}
	return err
}

func (w walker) list(ctx context.Context, groups, objects []Entry, end int64) error {
	for _, group := range groups {
		if w.want(group) {
			if err := w.group(ctx, group); err != nil {
				return err
			}
		}
	}
	for _, e := range objects {
		if w.want(e) && !w.yield(Item{Entry: e, End: min(e.Name.End, end)}) {
			return errStopped
		}
	}
	return nil
}
