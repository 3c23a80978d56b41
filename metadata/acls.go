package metadata

import (
	"maps"
	"net/netip"
	"slices"
)

// ACLSet is all access control entries of a cluster. It never changes.
type ACLSet struct {
	byResource map[ACLResource]*resourceACLs
	// prefixLengths has, for each type, how long the names of its prefixed
	// resources are: a question looks up its own name cut to each of them.
	prefixLengths map[ACLResourceType][]int
	count         int
	// split says that a resource has another part than its first.
	split bool
}

// resourceACLs holds the entries of one resource.
type resourceACLs struct {
	// entries are those of all parts, sorted.
	entries []aclEntry
	parts   map[int]aclPart
}

type aclEntry struct {
	ACLEntry
	host aclHost
}

// ACLs returns the access control entries, nil if there are none.
func (i *Image) ACLs() *ACLSet { return i.acls }

// Len returns how many entries there are.
func (s *ACLSet) Len() int {
	if s == nil {
		return 0
	}
	return s.count
}

// All lists the entries by resource, and in order within each.
func (s *ACLSet) All() []ACL {
	if s == nil {
		return nil
	}
	all := make([]ACL, 0, s.count)
	for _, r := range slices.SortedFunc(maps.Keys(s.byResource), ACLResource.compare) {
		for _, e := range s.byResource[r].entries {
			all = append(all, ACL{r, e.ACLEntry})
		}
	}
	return all
}

// aclEdit makes the next set out of one, copying it once however much changes.
type aclEdit struct {
	byResource map[ACLResource]*resourceACLs
}

// setACLs replaces one part of the entries of a resource.
func (e *editor) setACLs(r ACLResource, number int, part aclPart) {
	if e.acls == nil {
		e.acls = &aclEdit{map[ACLResource]*resourceACLs{}}
		if e.img.acls != nil {
			maps.Copy(e.acls.byResource, e.img.acls.byResource)
		}
	}
	parsed := &resourceACLs{parts: map[int]aclPart{}}
	if old := e.acls.byResource[r]; old != nil {
		maps.Copy(parsed.parts, old.parts)
	}
	if parsed.parts[number] = part; len(part.entries) == 0 {
		delete(parsed.parts, number)
	}
	if len(parsed.parts) == 0 {
		delete(e.acls.byResource, r)
		return
	}
	for _, p := range parsed.parts {
		parsed.entries = append(parsed.entries, p.entries...)
	}
	slices.SortFunc(parsed.entries, func(a, b aclEntry) int { return a.compare(b.ACLEntry) })
	e.acls.byResource[r] = parsed
}

func (a *aclEdit) done() *ACLSet {
	if len(a.byResource) == 0 {
		return nil
	}
	s := &ACLSet{byResource: a.byResource, prefixLengths: map[ACLResourceType][]int{}}
	for r, of := range s.byResource {
		s.count += len(of.entries)
		s.split = s.split || len(of.parts[0].entries) < len(of.entries)
		if r.Pattern == ACLPatternPrefixed && !slices.Contains(s.prefixLengths[r.Type], len(r.Name)) {
			s.prefixLengths[r.Type] = append(s.prefixLengths[r.Type], len(r.Name))
		}
	}
	return s
}

// ACLQuestion asks whether somebody may do something.
type ACLQuestion struct {
	Principal string
	Host      netip.Addr
	Operation ACLOperation
	Type      ACLResourceType
	Name      string
	// Personally leaves out the entries for User:*.
	Personally bool
}

// ACLAnswer says what the entries say to a question.
type ACLAnswer struct {
	// Rule is the entry that decided; nil if none matched.
	Rule *ACL
	// Found says that there are entries for the resource, whoever they are for.
	Found bool
}

// Allowed says whether an entry allows what was asked.
func (a ACLAnswer) Allowed() bool { return a.Rule != nil && a.Rule.Permission == ACLAllow }

// Decide looks for the entries that a question meets. One that denies wins over
// all that allow.
func (s *ACLSet) Decide(q ACLQuestion) ACLAnswer {
	var answer ACLAnswer
	if s == nil {
		return answer
	}
	q.Host = q.Host.Unmap()
	for r := range s.about(q.Type, q.Name) {
		answer.Found = true
		entries := s.byResource[r].entries
		for i := range entries {
			e := &entries[i]
			if (answer.Rule == nil || e.Permission == ACLDeny) && e.meets(q) {
				answer.Rule = &ACL{r, e.ACLEntry}
				if e.Permission == ACLDeny {
					return answer
				}
			}
		}
	}
	return answer
}

// about yields the resources with entries that decide about a name: the name
// itself, the wildcard, and every prefix that the name begins with.
func (s *ACLSet) about(t ACLResourceType, name string) func(yield func(ACLResource) bool) {
	return func(yield func(ACLResource) bool) {
		has := func(r ACLResource) bool { return s.byResource[r] != nil }
		if r := (ACLResource{t, ACLPatternLiteral, name}); has(r) && !yield(r) {
			return
		}
		if r := (ACLResource{t, ACLPatternLiteral, "*"}); name != "*" && has(r) && !yield(r) {
			return
		}
		for _, n := range s.prefixLengths[t] {
			if n > len(name) {
				continue
			}
			if r := (ACLResource{t, ACLPatternPrefixed, name[:n]}); has(r) && !yield(r) {
				return
			}
		}
	}
}

func (e *aclEntry) isFor(q ACLQuestion) bool {
	return (e.Principal == q.Principal || e.Principal == "User:*" && !q.Personally) && e.host.matches(q.Host)
}

func (e *aclEntry) meets(q ACLQuestion) bool {
	if !e.isFor(q) {
		return false
	}
	return e.Operation == q.Operation || e.Operation == ACLAll || e.Permission == ACLAllow && e.Operation.grants(q.Operation)
}

// AllowedSomewhere says whether somebody may do something with any resource of a
// type at all: what a producer without a transactional id needs for WRITE. Found
// says that there are entries for that type.
func (s *ACLSet) AllowedSomewhere(q ACLQuestion) (allowed, found bool) {
	if s == nil {
		return false, false
	}
	q.Host = q.Host.Unmap()
	denied := map[ACLResource]bool{}
	var allowedAt []ACLResource
	for r, of := range s.byResource {
		if r.Type != q.Type {
			continue
		}
		found = true
		for i := range of.entries {
			e := &of.entries[i]
			if !e.isFor(q) || e.Operation != q.Operation && e.Operation != ACLAll {
				continue
			}
			if e.Permission == ACLDeny {
				denied[r] = true
			} else {
				allowedAt = append(allowedAt, r)
			}
		}
	}
	if denied[ACLResource{q.Type, ACLPatternLiteral, "*"}] {
		return false, found
	}
	return slices.ContainsFunc(allowedAt, func(r ACLResource) bool { return !shadowed(r, denied) }), found
}

// shadowed says whether what is allowed for r is denied for all of it.
func shadowed(r ACLResource, denied map[ACLResource]bool) bool {
	if r.Pattern == ACLPatternLiteral && r.Name == "*" {
		return false
	}
	if r.Pattern == ACLPatternLiteral && denied[r] {
		return true
	}
	for n := range len(r.Name) + 1 {
		if denied[ACLResource{r.Type, ACLPatternPrefixed, r.Name[:n]}] {
			return true
		}
	}
	return false
}
