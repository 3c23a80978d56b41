package registry

import "slices"

// Whoever asks again, because the answer was lost, has Again set: what is as the client
// wants it is no error then.

// DeleteSubject deletes the versions of a subject: so that they can still be read by their
// ids, or those that are deleted so for good. It returns their numbers.
func (s *State) DeleteSubject(subject string, permanent, again bool) ([]int32, []Record, error) {
	h := s.subjects[subject]
	numbers := []int32{}
	live := h.live()
	switch {
	case h == nil && !again:
		return nil, nil, reject(SubjectNotFound, "Subject '%s' not found.", shorten(subject))
	case h == nil:
		return numbers, nil, nil
	case !permanent && len(live) == 0 && !again:
		return nil, nil, reject(SubjectSoftDeleted, "Subject '%s' was soft deleted. Set permanent=true to delete permanently", shorten(subject))
	case permanent && len(live) > 0:
		return nil, nil, reject(SubjectNotSoftDeleted, "Subject '%s' was not deleted first before being permanently deleted", shorten(subject))
	}
	if err := s.writable(subject); err != nil {
		return nil, nil, err
	}
	gone := live
	if len(live) == 0 {
		gone = h.versions
	}
	for _, v := range gone {
		if err := s.unreferenced(v, permanent, subject); err != nil {
			return nil, nil, err
		}
		numbers = append(numbers, v.Number)
	}
	if !permanent {
		// The record replaces that of an earlier deletion, so it has to cover those versions, too.
		last := h.versions[len(h.versions)-1].Number
		return numbers, s.records(Record{key{Type: keyDelete, Subject: subject}.bytes(), encode(subjectValue{subject, last})}), nil
	}
	out := []Record{s.lastIDs()}
	for _, v := range slices.Backward(gone) { // those that refer to earlier ones go first
		out = append(out, Record{Key: key{Type: keySchema, Subject: subject, Version: v.Number}.bytes()})
	}
	return numbers, s.records(append(out, s.settingsGone(subject)...)...), nil
}

// settingsGone deletes the settings of a subject that is deleted for good.
func (s *State) settingsGone(subject string) (out []Record) {
	if s.modes[subject] != "" {
		out = append(out, Record{Key: key{Type: keyMode, Subject: subject}.bytes()})
	}
	if s.configs[subject] != nil {
		out = append(out, Record{Key: key{Type: keyConfig, Subject: subject}.bytes()})
	}
	return out
}

// DeleteVersion deletes one version, as DeleteSubject does with all, and returns its number.
func (s *State) DeleteVersion(subject string, number int32, permanent, again bool) (int32, []Record, error) {
	h := s.subjects[subject]
	if h == nil && !again {
		return 0, nil, reject(SubjectNotFound, "Subject '%s' not found.", shorten(subject))
	}
	if number == Latest {
		live := h.live()
		if len(live) == 0 {
			return 0, nil, reject(VersionNotFound, "Version %d not found.", number)
		}
		number = live[len(live)-1].Number
	}
	v := h.find(number)
	switch {
	case v == nil && again:
		return number, nil, nil
	case v == nil:
		return 0, nil, reject(VersionNotFound, "Version %d not found.", number)
	case v.Deleted && !permanent && again:
		return number, nil, nil
	case v.Deleted && !permanent:
		return 0, nil, reject(VersionSoftDeleted, "Subject '%s' Version %d was soft deleted. Set permanent=true to delete permanently", shorten(subject), number)
	case !v.Deleted && permanent:
		return 0, nil, reject(VersionNotSoftDeleted, "Subject '%s' Version %d was not deleted first before being permanently deleted", shorten(subject), number)
	}
	if err := s.writable(subject); err != nil {
		return 0, nil, err
	}
	if err := s.unreferenced(v, permanent, ""); err != nil {
		return 0, nil, err
	}
	if !permanent {
		deleted := *v
		deleted.Deleted = true
		return number, s.records(schemaRecord(&deleted)), nil
	}
	out := []Record{s.lastIDs(), {Key: key{Type: keySchema, Subject: subject, Version: number}.bytes()}}
	if len(h.versions) == 1 {
		out = append(out, s.settingsGone(subject)...)
	}
	return number, s.records(out...), nil
}

// DeleteContext forgets a context in which nothing is left.
func (s *State) DeleteContext(name string) ([]Record, error) {
	if len(s.within(":"+name+":")) > 0 {
		return nil, reject(ContextNotEmpty, "Context %s is not empty", shorten(name))
	}
	if !s.created[name] {
		return nil, nil
	}
	return s.records(Record{Key: key{Type: keyContext, Tenant: defaultTenant, Context: name}.bytes()}), nil
}
