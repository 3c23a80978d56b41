package object

import (
	"context"
	"slices"
)

// This file makes the list for an object that does not simply follow the newest one: after a loss, and when objects are replaced.

// Before returns Place.Previous for an object that begins at an offset of the chain, or at its end. If an intact object does not end
// there, the offsets before it are listed as a group with a lost footer. Each walk then looks for their objects again.
func (c Chain) Before(ctx context.Context, offset int64) (*Footer, error) {
	list := &Footer{}
	if offset <= c.Key.Start {
		return list, nil
	}
	group, err := c.whole()
	if err != nil {
		return nil, err
	}
	for {
		groups, objects, lost, err := c.open(ctx, group)
		if err != nil {
			return nil, err
		}
		endsAbove := func(e Entry) bool { return e.Name.End > offset }
		if i := slices.IndexFunc(groups, endsAbove); i >= 0 {
			if list.Groups, group = append(list.Groups, groups[:i]...), groups[i]; group.Start >= offset {
				return list, nil
			}
			continue
		}
		list.Groups, list.Objects = append(list.Groups, groups...), objects
		rest := lost.Entry
		if i := slices.IndexFunc(objects, endsAbove); i >= 0 {
			list.Objects, rest = objects[:i], objects[i]
		}
		if rest.Name.End > 0 && rest.Start < offset {
			list.Groups, list.Objects = append(append(list.Groups, grouped(list.Objects)...), rest.upTo(offset)), nil
		}
		return list, nil
	}
}

// grouped returns groups that have the objects. The first object is a group of its own, because it may replace an object that the
// footers of the others list.
func grouped(objects []Entry) []Entry {
	if len(objects) <= 1 {
		return objects
	}
	return []Entry{objects[0], groupOf(objects[1:])}
}

// upTo returns the part of an object, a group or a lost range below an offset. No object has the name of such a part. Its
// FooterBytes is 0, and its Bytes is the number of offsets that were cut off, so that a walk can look for the object again.
func (e Entry) upTo(offset int64) Entry {
	if e.Name.End > offset {
		e.AllBytes = e.bytesOf(offset - e.Start)
		e.Name.End, e.Bytes, e.FooterBytes = offset, e.uncut().End-offset, 0
	}
	return e
}

// bytesOf estimates the bytes of so many of the entry's offsets.
func (e Entry) bytesOf(offsets int64) int64 {
	return int64(float64(e.AllBytes) * float64(offsets) / float64(e.Name.End-e.Start))
}

// IsPart says that no object has this name: it stands for the lost offsets below a repair, and only a listing tells whether they are back.
func (r Ref) IsPart() bool { return r.FooterBytes == 0 }

// uncut returns the name of the object that a part was cut from.
func (r Ref) uncut() Name {
	if r.IsPart() {
		r.Name.End += r.Bytes
	}
	return r.Name
}

// PathToStart returns the footer of the key's oldest object, followed by the intact footers that lead to it: that of its group, if it
// has one, and that of the newest object. To replace the oldest object, each of these objects is stored again with Relisted, from
// the end of the previous one on if they overlap.
func (c Chain) PathToStart(ctx context.Context) (path []*Footer, _ error) {
	group, err := c.whole()
	if err != nil {
		return nil, err
	}
	for {
		f, err := c.footer(ctx, group.Ref)
		if err == nil {
			path = slices.Insert(path, 0, f)
		} else if len(path) == 0 {
			return nil, err
		}
		groups, objects, lost, err := c.open(ctx, group)
		switch {
		case err != nil:
			return nil, err
		case len(groups) > 0:
			group = groups[0]
		case len(objects) == 0:
			return nil, lost.Lost
		case objects[0].Ref == group.Ref:
			return path, nil
		default:
			if f, err = c.footer(ctx, objects[0].Ref); err != nil {
				return nil, err
			}
			return slices.Insert(path, 0, f), nil
		}
	}
}

// Relisted returns Place.Previous for a copy of the footer's object. The list begins with the objects of first, which is the new
// footer of the oldest object or of its group.
func (f *Footer) Relisted(first *Footer) *Footer {
	list := &Footer{Groups: beginningAt(f.Groups, first.End), Objects: beginningAt(f.Objects[:len(f.Objects)-1], first.End)}
	if replacement := first.asGroup(); len(list.Groups) > 0 || replacement != first.Self() {
		list.Groups = append([]Entry{replacement}, list.Groups...)
	} else {
		list.Objects = append([]Entry{replacement}, list.Objects...)
	}
	return list
}

// ListedBytes counts the record batches of all objects that the footer lists.
func (f *Footer) ListedBytes() int64 { return f.asGroup().AllBytes }

// asGroup describes all that a footer lists.
func (f *Footer) asGroup() Entry { return groupOf(slices.Concat(f.Groups, f.Objects)) }

// endingAbove returns the entries of a list that end above an offset. The result shares the list's memory.
func endingAbove(entries []Entry, offset int64) []Entry {
	if i := slices.IndexFunc(entries, Above(offset)); i >= 0 {
		return slices.Clip(entries[i:])
	}
	return nil
}

// beginningAt is endingAbove, and cuts the first entry off at the offset.
func beginningAt(entries []Entry, offset int64) []Entry {
	if entries = endingAbove(entries, offset); len(entries) > 0 && entries[0].Start < offset {
		entries = slices.Clone(entries)
		entries[0].Start, entries[0].AllBytes = offset, entries[0].bytesOf(entries[0].Name.End-offset)
	}
	return entries
}

// beginningBelow returns the entries of a list that begin below an offset. The result shares the list's memory.
func beginningBelow(entries []Entry, offset int64) []Entry {
	for len(entries) > 0 && entries[len(entries)-1].Start >= offset {
		entries = entries[:len(entries)-1]
	}
	return slices.Clip(entries)
}
