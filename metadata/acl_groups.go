package metadata

import (
	"iter"
	"math"
	"slices"
	"sort"
	"strings"

	"github.com/gregor-broker/gregor/internal/usergroup"
)

// namingGroups yields the entries of each of the groups. Both lists are sorted and the search skips ahead in both, so the shorter
// list determines the cost.
func (of *resourceACLs) namingGroups(groups usergroup.Set) iter.Seq[[]aclEntry] {
	return func(yield func([]aclEntry) bool) {
		rest := of.entries
		for len(rest) > 0 {
			group, found := groups.Seek(rest[0].Principal)
			if !found || !yield(of.naming(group)) {
				return
			}
			rest = rest[sort.Search(len(rest), func(i int) bool { return rest[i].Principal > group }):]
		}
	}
}

// ForGroups returns the ACLs whose principal has the form Group:NAME, ordered by principal.
func (s *ACLSet) ForGroups() (acls []ACL) {
	if s == nil {
		return nil
	}
	first := ACL{ACLResource{Type: math.MinInt8}, ACLEntry{Principal: usergroup.Prefix}}
	s.byPrincipal.from(first, func(a ACL, _ struct{}) bool {
		if !strings.HasPrefix(a.Principal, usergroup.Prefix) {
			return false
		}
		acls = append(acls, a)
		return true
	})
	return acls
}

// SomeBrokerIgnoresGroups reports whether a running broker accepts OAuth tokens without reading their groups.
func (i *Image) SomeBrokerIgnoresGroups() bool {
	return slices.ContainsFunc(i.regs, func(b *brokerState) bool { return b.liveRev != 0 && b.live.IgnoresGroups })
}
