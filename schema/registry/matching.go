package registry

import "strings"

// Matching lists the versions of a subject or an alias, including the soft-deleted ones. A name that ends in * is a prefix.
func (s *State) Matching(name string) (all []*Version) {
	prefix, isPrefix := strings.CutSuffix(JoinSubject(DefaultContext, name), "*")
	for partition := range s.partitions {
		if !isPrefix {
			all = append(all, partition.subjects[s.Resolve(prefix)].all()...)
			continue
		}
		for subject, h := range partition.subjects {
			if hasPrefix(subject, prefix) {
				all = append(all, h.all()...)
			}
		}
	}
	if isPrefix {
		for subject := range s.Aliases(prefix) {
			all = append(all, s.subjects[subject].all()...)
		}
	}
	sortVersions(all)
	return all
}
