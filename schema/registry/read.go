package registry

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// Which says whether deleted versions count.
type Which int

// What is meant by a list of versions or subjects.
const (
	Live Which = iota
	All
	DeletedOnly
)

// Versions lists the versions of a subject.
func (s *State) Versions(subject string, which Which) ([]*Version, error) {
	h := s.subjects[subject]
	if h == nil || which == Live && len(h.live()) == 0 {
		return nil, reject(SubjectNotFound, "Subject '%s' not found.", shorten(subject))
	}
	return h.those(which), nil
}

func (h *history) those(which Which) []*Version {
	switch which {
	case All:
		return h.versions
	case DeletedOnly:
		return slices.DeleteFunc(slices.Clone(h.versions), func(v *Version) bool { return !v.Deleted })
	}
	return h.live()
}

// Version finds one version; number may be Latest.
func (s *State) Version(subject string, number int32, deleted bool) (*Version, error) {
	return s.VersionAmong(subject, number, deleted, func(string) bool { return true })
}

// VersionAmong is Version, but takes a subject of another context only if accepts returns true for that subject.
func (s *State) VersionAmong(subject string, number int32, deleted bool, accepts func(subject string) bool) (*Version, error) {
	which := Live
	if deleted {
		which = All
	}
	found := s.versionIn(subject, number, which)
	if context, name := SplitSubject(subject); found == nil && context == DefaultContext {
		// A client that knows no contexts finds what is in another one.
		for _, c := range s.Contexts()[1:] {
			if v := s.versionIn(JoinSubject(c, name), number, which); v != nil && accepts(v.Subject) {
				found = v
				break
			}
		}
	}
	if found != nil {
		return found, nil
	}
	if _, err := s.Versions(subject, which); err != nil {
		return nil, err
	}
	return nil, reject(VersionNotFound, "Version %d not found.", number)
}

func (s *State) versionIn(subject string, number int32, which Which) *Version {
	h := s.subjects[subject]
	if number == Latest {
		return h.latest()
	}
	if v := s.referenced(place{subject, number}, nil); v != nil && (!v.Deleted || which == All) {
		return v
	}
	return nil
}

// ByID finds a version with an id, deleted or not; nil if there is none. The subject says
// which context is meant, and which version if several have the id.
func (s *State) ByID(id int32, subject string) *Version {
	if v := s.inAnyPartition(func(p *State) *Version { return p.inSubject(id, subject) }); v != nil {
		return v
	}
	context, _ := SplitSubject(subject)
	return s.inAnyPartition(func(p *State) *Version { return p.withID(context, id) })
}

func (s *State) inSubject(id int32, subject string) *Version {
	context, name := SplitSubject(subject)
	if name != "" {
		if v := s.subjects[subject].withID(id); v != nil {
			return v
		}
		if context == DefaultContext {
			for _, c := range s.Contexts()[1:] {
				if v := s.subjects[JoinSubject(c, name)].withID(id); v != nil {
					return v
				}
			}
		}
	}
	return nil
}

// withID finds the newest version with an id.
func (h *history) withID(id int32) *Version {
	for _, v := range slices.Backward(h.all()) {
		if v.ID == id {
			return v
		}
	}
	return nil
}

// Sharing lists the versions that have the id and the content of one, in its context.
func (s *State) Sharing(v *Version, deleted bool) []*Version {
	context, _ := SplitSubject(v.Subject)
	out := []*Version{}
	seen := map[place]bool{}
	for partition := range s.partitions {
		c := partition.contexts[context]
		if c == nil {
			continue
		}
		if i := c.ids[v.ID].index(v.Content); i >= 0 {
			for p := range c.ids[v.ID][i].places {
				if other := partition.at(p); !seen[p] && (deleted || !other.Deleted) {
					out = append(out, other)
				}
				seen[p] = true
			}
		}
	}
	sortVersions(out)
	return out
}

func sortVersions(all []*Version) {
	slices.SortFunc(all, func(a, b *Version) int {
		return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Number, b.Number))
	})
}

// ByGUID lists versions with a content, one for each context that has it.
func (s *State) ByGUID(guid string) (out []*Version) {
	guid = strings.ToLower(guid)
	for _, name := range s.Contexts() {
		c := s.contexts[name]
		if c == nil {
			continue
		}
		for _, kind := range []string{Avro, JSON, Protobuf} {
			k := contentKey{kind, guid}
			ids := c.contents[k]
			if i := slices.IndexFunc(ids, func(id int32) bool { return s.withKey(c.ids[id], k) != nil }); i >= 0 {
				out = append(out, s.withKey(c.ids[ids[i]], k))
				break
			}
		}
	}
	for i := 0; out == nil && i < len(s.others); i++ {
		out = s.others[i].ByGUID(guid)
	}
	return out
}

// LastID is the highest id that a context has given.
func (s *State) LastID(subject string) int32 {
	name, _ := SplitSubject(subject)
	if c := s.contexts[name]; c != nil {
		return c.last
	}
	return 0
}

// ReferredBy lists the versions that refer to one.
func (s *State) ReferredBy(v *Version, deleted bool) []*Version {
	out := s.referredBy(v, deleted)
	sortVersions(out)
	return out
}

// Source is the text of a version with those that it refers to.
func (s *State) Source(v *Version) (*Source, error) { return s.source(v) }

// WithPrefix lists the subjects whose names begin with a prefix. One of a context means
// that context, and AllContexts before it means every one.
func (s *State) WithPrefix(prefix string, which Which) []string {
	out := []string{}
	for _, subject := range s.Subjects() {
		if hasPrefix(subject, prefix) && s.subjects[subject].is(which) {
			out = append(out, subject)
		}
	}
	return out
}

// is says whether a subject belongs on a list.
func (h *history) is(which Which) bool {
	live := slices.ContainsFunc(h.versions, func(v *Version) bool { return !v.Deleted })
	return which == All || live == (which == Live)
}

// Resolve follows the alias of a subject.
func (s *State) Resolve(subject string) string {
	if c := s.configs[subject]; c != nil {
		if alias := c.view().Alias; alias != "" {
			context, _ := SplitSubject(subject)
			return JoinSubject(context, alias)
		}
	}
	return subject
}

func hasPrefix(subject, prefix string) bool {
	prefix, everywhere := strings.CutPrefix(prefix, AllContexts)
	context, start := SplitSubject(prefix)
	c, name := SplitSubject(subject)
	return (everywhere || c == context) && strings.HasPrefix(name, start)
}

// Aliases lists the aliases with a prefix, by the subjects that they stand for.
func (s *State) Aliases(prefix string) map[string][]string {
	out := map[string][]string{}
	for _, alias := range slices.Sorted(maps.Keys(s.configs)) {
		if subject := s.Resolve(alias); subject != alias && hasPrefix(alias, prefix) {
			out[subject] = append(out[subject], alias)
		}
	}
	return out
}
