// Package usergroup holds the groups that an identity provider has put into a user's token. ACLs name such a group as Group:NAME.
// The package is pure.
package usergroup

import (
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
)

const (
	// Prefix begins the principal of a group.
	Prefix = "Group:"
	// ClaimSetting is the broker setting that names the claim with the groups.
	ClaimSetting = "sasl.oauthbearer.groups.claim.name"
	// MaxGroups limits the groups of one token.
	MaxGroups = 1000

	terminator = "\x00"
)

// Set is an immutable set of groups, and its zero value is empty. A Set is comparable, because fetch sessions and the console
// compare identities with ==.
type Set struct {
	// principals are sorted, and each one ends with the terminator.
	principals string
}

// New returns the set of the named groups. It fails instead of leaving out a group, because that group may have a DENY.
func New(names ...string) (Set, error) {
	if len(names) > MaxGroups {
		return Set{}, fmt.Errorf("%d groups exceed the limit of %d", len(names), MaxGroups)
	}
	var principals strings.Builder
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if strings.Contains(name, terminator) {
			return Set{}, errors.New("the name of a group has a NUL character")
		}
		if name != "" {
			principals.WriteString(Prefix + name + terminator)
		}
	}
	return Set{principals.String()}, nil
}

// IsZero reports whether the set is empty.
func (s Set) IsZero() bool { return s.principals == "" }

// Principals yields Group:NAME for each group, in order.
func (s Set) Principals() iter.Seq[string] {
	return func(yield func(string) bool) {
		for principal := range strings.SplitSeq(s.principals, terminator) {
			if principal == "" || !yield(principal) {
				return
			}
		}
	}
}

// Names returns the names of the groups, in order.
func (s Set) Names() (names []string) {
	for principal := range s.Principals() {
		names = append(names, strings.TrimPrefix(principal, Prefix))
	}
	return names
}

// Seek returns the first principal of the set that does not sort before from. It is a binary search, and allocates nothing.
func (s Set) Seek(from string) (principal string, found bool) {
	rest := s.principals
	for rest != "" {
		start := strings.LastIndex(rest[:len(rest)/2], terminator) + 1
		middle, after, _ := strings.Cut(rest[start:], terminator)
		if middle < from {
			rest = after
		} else {
			principal = middle
			rest = rest[:start]
		}
	}
	return principal, principal != ""
}

// Has reports whether a principal of the form Group:NAME is in the set.
func (s Set) Has(principal string) bool {
	first, found := s.Seek(principal)
	return found && first == principal
}

// MarshalJSON writes the list of names.
func (s Set) MarshalJSON() ([]byte, error) { return json.Marshal(s.Names()) }

// UnmarshalJSON reads a list of names.
func (s *Set) UnmarshalJSON(data []byte) (err error) {
	var names []string
	if err := json.Unmarshal(data, &names); err != nil {
		return err
	}
	*s, err = New(names...)
	return err
}
