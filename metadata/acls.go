package metadata

import (
	"iter"
	"math"
	"net/netip"
	"slices"
	"sort"

	"github.com/gregor-broker/gregor/internal/usergroup"
)

// ACLSet is all ACLs of a cluster. It never changes, and shares what it can with the set before it.
type ACLSet struct {
	byResource smap[ACLResource, *resourceACLs]
	// byPrincipal has every ACL, ordered by compareByPrincipal.
	byPrincipal smap[ACL, struct{}]
	// prefixLengths has, for each type, how long the names of its prefixed
	// resources are: a question looks up its own name cut to each of them.
	prefixLengths map[ACLResourceType][]int
	// prefixes counts the resources behind each of those lengths.
	prefixes map[prefixLength]int
}

// of returns the ACLs of a resource, nil if it has none.
func (s *ACLSet) of(r ACLResource) *resourceACLs {
	if s == nil {
		return nil
	}
	of, _ := s.byResource.get(r)
	return of
}

// ofPrincipal yields the ACLs that name a principal, ordered by resource.
func (s *ACLSet) ofPrincipal(principal string) iter.Seq[ACL] {
	return func(yield func(ACL) bool) {
		first := ACL{ACLResource{Type: math.MinInt8}, ACLEntry{Principal: principal}}
		s.byPrincipal.from(first, func(a ACL, _ struct{}) bool { return a.Principal == principal && yield(a) })
	}
}

// resourceACLs holds the entries of one resource.
type resourceACLs struct {
	// entries are those of all parts, sorted.
	entries []aclEntry
	parts   map[int]aclPart
}

// naming returns the entries with exactly this principal.
func (of *resourceACLs) naming(principal string) []aclEntry {
	first := sort.Search(len(of.entries), func(i int) bool { return of.entries[i].Principal >= principal })
	rest := of.entries[first:]
	return rest[:sort.Search(len(rest), func(i int) bool { return rest[i].Principal > principal })]
}

// candidates returns the entries that can apply to a principal, in order: its own, and those for every principal.
func (of *resourceACLs) candidates(principal string) [2][]aclEntry {
	const everyone = "User:*"
	if principal == everyone {
		return [2][]aclEntry{of.naming(everyone)}
	}
	return [2][]aclEntry{of.naming(min(principal, everyone)), of.naming(max(principal, everyone))}
}

type aclEntry struct {
	ACLEntry
	host aclHost
}

// ACLs returns the ACLs, or nil if there are none.
func (i *Image) ACLs() *ACLSet { return i.acls }

// Len returns how many entries there are.
func (s *ACLSet) Len() int {
	if s == nil {
		return 0
	}
	return s.byPrincipal.n
}

// All lists the entries by resource, and in order within each.
func (s *ACLSet) All() []ACL {
	if s == nil {
		return nil
	}
	all := make([]ACL, 0, s.Len())
	for r, of := range s.byResource.all() {
		for _, e := range of.entries {
			all = append(all, ACL{r, e.ACLEntry})
		}
	}
	return all
}

// ACLQuestion asks whether a principal has permission for an operation.
type ACLQuestion struct {
	Principal string
	Host      netip.Addr
	Operation ACLOperation
	Type      ACLResourceType
	Name      string
	// Personally leaves out the entries for User:*.
	Personally bool
	// Groups are the groups of the principal. Their entries count as the principal's own.
	Groups usergroup.Set
}

// ACLAnswer says what the entries say to a question.
type ACLAnswer struct {
	// Rule is the entry that decided; nil if none matched.
	Rule *ACL
	// Found says that the resource has ACLs, for any principal.
	Found bool
}

// Allowed says whether an entry allows what was asked.
func (a ACLAnswer) Allowed() bool { return a.Rule != nil && a.Rule.Permission == ACLAllow }

// Decide looks for the entries that a question meets. One that denies wins over
// all that allow.
func (s *ACLSet) Decide(q ACLQuestion) ACLAnswer {
	var decision ACLAnswer
	if s == nil {
		return decision
	}
	q.Host = q.Host.Unmap()
	for r, of := range s.about(q.Type, q.Name) {
		decision.Found = true
		for _, entries := range of.candidates(q.Principal) {
			if decision.apply(r, entries, &q) {
				return decision
			}
		}
		if q.Groups.IsZero() {
			continue
		}
		for entries := range of.namingGroups(q.Groups) {
			if decision.apply(r, entries, &q) {
				return decision
			}
		}
	}
	return decision
}

// apply records the deciding entry among entries whose principal applies, and reports whether that entry denies.
func (a *ACLAnswer) apply(r ACLResource, entries []aclEntry, q *ACLQuestion) (denied bool) {
	for i := range entries {
		e := &entries[i]
		if (a.Rule == nil || e.Permission == ACLDeny) && e.meets(q) {
			a.Rule = &ACL{r, e.ACLEntry}
			if e.Permission == ACLDeny {
				return true
			}
		}
	}
	return false
}

// about yields the resources with entries that decide about a name: the name
// itself, the wildcard, and every prefix that the name begins with.
func (s *ACLSet) about(t ACLResourceType, name string) iter.Seq2[ACLResource, *resourceACLs] {
	return func(yield func(ACLResource, *resourceACLs) bool) {
		visit := func(pattern ACLPattern, name string) bool {
			r := ACLResource{t, pattern, name}
			of := s.of(r)
			return of == nil || yield(r, of)
		}
		if !visit(ACLPatternLiteral, name) || name != "*" && !visit(ACLPatternLiteral, "*") {
			return
		}
		for _, n := range s.prefixLengths[t] {
			if n <= len(name) && !visit(ACLPatternPrefixed, name[:n]) {
				return
			}
		}
	}
}

// isFor checks an entry that names the question's principal, one of its groups, or User:*.
func (e *aclEntry) isFor(q *ACLQuestion) bool {
	leftOut := q.Personally && e.Principal == "User:*" && e.Principal != q.Principal
	return !leftOut && e.host.matches(q.Host)
}

func (e *aclEntry) meets(q *ACLQuestion) bool {
	if !e.isFor(q) {
		return false
	}
	return e.Operation == q.Operation || e.Operation == ACLAll || e.Permission == ACLAllow && e.Operation.grants(q.Operation)
}

// AllowedSomewhere says whether a principal has permission for an operation on at least one
// resource of a type. A producer without a transactional id needs this for WRITE. Found
// says that there are ACLs for that resource type.
func (s *ACLSet) AllowedSomewhere(q ACLQuestion) (allowed, found bool) {
	if s == nil {
		return false, false
	}
	q.Host = q.Host.Unmap()
	denied := map[ACLResource]bool{}
	var allowedAt []ACLResource
	s.byResource.from(ACLResource{Type: q.Type, Pattern: math.MinInt8}, func(r ACLResource, _ *resourceACLs) bool {
		found = r.Type == q.Type
		return false
	})
	for _, principal := range slices.AppendSeq([]string{q.Principal, "User:*"}, q.Groups.Principals()) {
		for a := range s.ofPrincipal(principal) {
			if a.Type != q.Type || a.Operation != q.Operation && a.Operation != ACLAll {
				continue
			}
			switch e := (aclEntry{a.ACLEntry, parseACLHost(a.Host)}); {
			case !e.isFor(&q):
			case a.Permission == ACLDeny:
				denied[a.ACLResource] = true
			default:
				allowedAt = append(allowedAt, a.ACLResource)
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
