package registry

// Used lists the ids and version numbers of one partition. The registry writes only to partition 0, but a topic that was imported,
// or created under an older release, may have more partitions.
type Used struct {
	// LastIDs and GUIDs are by context, and LastVersions is by subject.
	LastIDs      map[string]int32            `json:"lastIds"`
	GUIDs        map[string]map[int32]string `json:"guids"`
	LastVersions map[string]int32            `json:"lastVersions"`
}

// Used returns what another partition must not assign again.
func (s *State) Used() Used {
	u := Used{LastIDs: map[string]int32{}, GUIDs: map[string]map[int32]string{}, LastVersions: map[string]int32{}}
	for name, c := range s.contexts {
		u.LastIDs[name], u.GUIDs[name] = s.lastUsed(name), map[int32]string{}
		for id := range c.ids {
			u.GUIDs[name][id] = s.withID(name, id).GUID
		}
	}
	for subject := range s.subjects {
		u.LastVersions[subject] = s.lastNumber(subject)
	}
	return u
}

// lastNumber returns the highest version number of a subject in any partition, or 0.
func (s *State) lastNumber(subject string) (last int32) {
	if all := s.subjects[subject].all(); len(all) > 0 {
		last = all[len(all)-1].Number
	}
	for _, u := range s.Elsewhere {
		last = max(last, u.LastVersions[subject])
	}
	return last
}

// idMeansOther reports whether the id of a version stands for another schema, in any partition.
func (s *State) idMeansOther(context string, v *Version) bool {
	if known := s.withID(context, v.ID); known != nil {
		return !known.equal(v.Content)
	}
	for _, u := range s.Elsewhere {
		if guid, used := u.GUIDs[context][v.ID]; used {
			return guid != v.GUID
		}
	}
	return false
}
