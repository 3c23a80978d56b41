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

// upTo returns the part of a lost range below an offset. No object has the name of such a part, but the name still identifies the
// object that the range ended with.
func (e Entry) upTo(offset int64) Entry {
	if e.Name.End > offset {
		e.Name.End, e.Bytes, e.FooterBytes, e.AllBytes = offset, 0, 0, 0
	}
	return e
}

func (e Entry) isPart() bool { return e.FooterBytes == 0 }

// PathToStart returns the footer of the key's oldest object, followed by the footers that lead to it: that of its group, if it has
// one, and that of the newest object. To replace the oldest object, each of these objects is stored again with Relisted.
func (c Chain) PathToStart(ctx context.Context) (path []*Footer, _ error) {
	next, err := c.whole()
	if err != nil {
		return nil, err
	}
	for {
		f, err := c.footer(ctx, next.Ref)
		if err != nil {
			return nil, err
		}
		path = slices.Insert(path, 0, f)
		live := endingAbove(slices.Concat(f.Groups, f.Objects), max(next.Start, c.Key.Start))
		if len(live) <= 1 || f.Start <= c.Key.Start {
			return path, nil
		}
		next = live[0]
	}
}

// Relisted returns Place.Previous for a copy of the footer's object. The list begins with the objects of first, which is the new
// footer of the oldest object or of its group.
func (f *Footer) Relisted(first *Footer) *Footer {
	list := &Footer{Groups: endingAbove(f.Groups, first.End), Objects: endingAbove(f.Objects[:len(f.Objects)-1], first.End)}
	replacement := []Entry{first.asGroup()}
	if slices.ContainsFunc(f.Groups, func(e Entry) bool { return e.Name.End == first.End }) {
		list.Groups = append(replacement, list.Groups...)
	} else {
		list.Objects = append(replacement, list.Objects...)
	}
	return list
}

// asGroup describes all that a footer lists.
func (f *Footer) asGroup() Entry { return groupOf(slices.Concat(f.Groups, f.Objects)) }

// endingAbove returns the entries of a list that end above an offset. The result shares the list's memory.
func endingAbove(entries []Entry, offset int64) []Entry {
	if i := slices.IndexFunc(entries, Above(offset)); i >= 0 {
		return slices.Clip(entries[i:])
	}
	return nil
}
