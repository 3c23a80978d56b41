package registry

import "slices"

// What one schema may bring along with its references, all that these refer to counted.
const (
	mostSources     = 1000
	mostSourceBytes = 8 << 20
)

// source is the text of a version with those of the schemas that it refers to. The same
// version has the same source for as long as it means the same.
func (s *State) source(v *Version) (*Source, error) { return s.sourceOf(v, map[*Version]bool{}) }

func (s *State) sourceOf(v *Version, above map[*Version]bool) (*Source, error) {
	if source := s.sources[v]; source != nil {
		return source, nil
	}
	if above[v] || len(above) > mostSources {
		return nil, reject(InvalidSchema, "Subject %s, version %d refers to itself", shorten(v.Subject), v.Number)
	}
	above[v] = true
	defer delete(above, v)
	context, _ := SplitSubject(v.Subject)
	refs, err := s.referencesOf(context, v, v.References, above)
	if err != nil {
		return nil, err
	}
	source := &Source{Text: v.Text, References: refs}
	s.sources[v] = source
	return source, nil
}

// forgetSourcesFrom forgets the source of a version and of all that refer to it, directly or through others. The other
// sources stay, with their fingerprints.
func (s *State) forgetSourcesFrom(v *Version) {
	seen := map[*Version]bool{v: true}
	for next := []*Version{v}; len(next) > 0 && len(s.sources) > 0; next = next[1:] {
		delete(s.sources, next[0])
		for _, by := range s.referredBy(next[0], true) {
			if !seen[by] {
				seen[by], next = true, append(next, by)
			}
		}
	}
}

// references finds the sources of what a schema in a context refers to.
func (s *State) references(context string, refs []Ref) ([]Reference, error) {
	out, err := s.referencesOf(context, nil, refs, map[*Version]bool{})
	if err != nil {
		return nil, err
	}
	seen, bytes := map[*Source]bool{}, 0
	var count func(refs []Reference) bool
	count = func(refs []Reference) bool {
		for _, r := range refs {
			if seen[r.Source] {
				continue
			}
			seen[r.Source] = true
			bytes += len(r.Source.Text)
			if len(seen) > mostSources || bytes > mostSourceBytes || !count(r.Source.References) {
				return false
			}
		}
		return true
	}
	if !count(out) {
		return nil, reject(InvalidSchema, "the schema refers to more than %d others, or to more than %d bytes of them", mostSources, mostSourceBytes)
	}
	return out, nil
}

func (s *State) referencesOf(context string, from *Version, refs []Ref, above map[*Version]bool) ([]Reference, error) {
	if len(refs) == 0 {
		return nil, nil
	}
	if len(refs) > mostSources {
		return nil, reject(InvalidSchema, "the schema refers to more than %d others", mostSources)
	}
	out := make([]Reference, len(refs))
	for i, r := range refs {
		v := s.referenced(place{JoinSubject(context, r.Subject), r.Version}, from)
		if v == nil {
			return nil, reject(InvalidSchema, "the schema refers to subject %q, version %d, which does not exist", shorten(r.Subject), r.Version)
		}
		source, err := s.sourceOf(v, above)
		if err != nil {
			return nil, err
		}
		out[i] = Reference{Name: r.Name, Source: source}
	}
	return out, nil
}

// ReferencedSubjects lists the subjects that the references of a subject's schema lead to, directly or through other schemas.
func (s *State) ReferencedSubjects(subject string, refs []Ref) (subjects []string) {
	seen := map[place]bool{}
	var visit func(from string, refs []Ref)
	visit = func(from string, refs []Ref) {
		context, _ := SplitSubject(from)
		for _, r := range refs {
			to := place{JoinSubject(context, r.Subject), r.Version}
			if seen[to] {
				continue
			}
			seen[to], subjects = true, append(subjects, to.subject)
			for p := range s.partitions {
				if v := p.versionIn(to.subject, to.number, All); v != nil {
					visit(v.Subject, v.References)
				}
			}
		}
	}
	visit(subject, refs)
	slices.Sort(subjects)
	return slices.Compact(subjects)
}

// latestOf replaces "the latest version" by its number.
func (s *State) latestOf(context string, refs []Ref) ([]Ref, error) {
	out := make([]Ref, 0, len(refs))
	for _, r := range refs {
		live := s.subjects[JoinSubject(context, r.Subject)].live()
		switch {
		case r.Version != Latest:
		case len(live) == 0:
			return nil, reject(InvalidSchema, "the schema refers to subject %q, which has no version", shorten(r.Subject))
		default:
			r.Version = live[len(live)-1].Number
		}
		out = append(out, r)
	}
	return out, nil
}

// referredBy lists the versions that refer to one, deleted ones only if asked for.
func (s *State) referredBy(v *Version, deleted bool) (out []*Version) {
	for partition := range s.partitions {
		for p := range partition.referrers[v.place()] {
			if by := partition.at(p); by != nil && (deleted || !by.Deleted) {
				out = append(out, by)
			}
		}
	}
	return out
}

// unreferenced refuses to delete what other subjects or partitions still need. The error does not name them, because the client may not be
// allowed to read them.
func (s *State) unreferenced(v *Version, deleted bool, but string) error {
	for _, by := range s.referredBy(v, deleted) {
		if by.Subject != but {
			return reject(ReferenceExists, "One or more references exist to the schema of subject %s, version %d. The version's path /referencedby lists them",
				shorten(v.Subject), v.Number)
		}
	}
	if deleted {
		return s.onlyInPartitionZero(v)
	}
	return nil
}
