package metadata

import (
	"maps"
	"slices"
	"strings"
)

// prefixLength is the length of the name of a prefixed resource.
type prefixLength struct {
	resourceType ACLResourceType
	bytes        int
}

func compareByPrincipal(a, b ACL) int {
	if c := strings.Compare(a.Principal, b.Principal); c != 0 {
		return c
	}
	return a.Compare(b)
}

// aclEdit makes the next ACLSet out of one, at a cost that depends on the resources that change.
type aclEdit struct {
	byResource  smapEdit[ACLResource, *resourceACLs]
	byPrincipal smapEdit[ACL, struct{}]
	prefixes    map[prefixLength]int
}

func editACLs(s *ACLSet, token *editToken) *aclEdit {
	if s == nil {
		s = &ACLSet{prefixes: map[prefixLength]int{}}
		s.byResource.cmp, s.byPrincipal.cmp = ACLResource.compare, compareByPrincipal
	}
	return &aclEdit{editSmap(s.byResource, token), editSmap(s.byPrincipal, token), maps.Clone(s.prefixes)}
}

// setACLs replaces one part of the entries of a resource.
func (e *editor) setACLs(r ACLResource, number int, part aclPart) {
	if e.acls == nil {
		e.acls = editACLs(e.img.acls, e.token)
	}
	a, next := e.acls, &resourceACLs{parts: map[int]aclPart{}}
	var before []aclEntry
	if old, ok := a.byResource.get(r); ok {
		maps.Copy(next.parts, old.parts)
		a.count(r, -1)
		before = old.entries
	}
	replaced := next.parts[number].entries
	if next.parts[number] = part; len(part.entries) == 0 {
		delete(next.parts, number)
	}
	next.entries = replaceEntries(before, replaced, part.entries)
	for _, e := range replaced {
		if _, stays := slices.BinarySearchFunc(next.entries, e, compareACLEntries); !stays {
			a.byPrincipal.del(ACL{r, e.ACLEntry})
		}
	}
	for _, e := range part.entries {
		if _, known := slices.BinarySearchFunc(before, e, compareACLEntries); !known {
			a.byPrincipal.set(ACL{r, e.ACLEntry}, struct{}{})
		}
	}
	if len(next.entries) == 0 {
		a.byResource.del(r)
		return
	}
	a.byResource.set(r, next)
	a.count(r, 1)
}

func compareACLEntries(a, b aclEntry) int { return a.compare(b.ACLEntry) }

// count adds a resource to the counters of prefixes, or with -1 takes it out.
func (a *aclEdit) count(r ACLResource, sign int) {
	if r.Pattern == ACLPatternPrefixed {
		a.prefixes[prefixLength{r.Type, len(r.Name)}] += sign
	}
}

// replaceEntries returns all without removed, which is a part of all, and with added. All four lists are sorted.
func replaceEntries(all, removed, added []aclEntry) []aclEntry {
	next := make([]aclEntry, 0, len(all)-len(removed)+len(added))
	for _, e := range all {
		if len(removed) > 0 && removed[0].ACLEntry == e.ACLEntry {
			removed = removed[1:]
			continue
		}
		for len(added) > 0 && compareACLEntries(added[0], e) < 0 {
			next, added = append(next, added[0]), added[1:]
		}
		next = append(next, e)
	}
	return append(next, added...)
}

func (a *aclEdit) done() *ACLSet {
	maps.DeleteFunc(a.prefixes, func(_ prefixLength, resources int) bool { return resources == 0 })
	s := &ACLSet{
		byResource: a.byResource.done(), byPrincipal: a.byPrincipal.done(),
		prefixLengths: map[ACLResourceType][]int{}, prefixes: a.prefixes,
	}
	for p := range s.prefixes {
		s.prefixLengths[p.resourceType] = append(s.prefixLengths[p.resourceType], p.bytes)
	}
	for _, lengths := range s.prefixLengths {
		slices.Sort(lengths)
	}
	return nilIfEmpty(s, s.byResource.n)
}
