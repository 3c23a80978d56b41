package registry

import "slices"

// The registry writes only to partition 0, but a topic that was imported, or created under an older release, may have more partitions.
// The State of partition 0 has copies of them, and looks for ids, version numbers and references in all.

// Snapshot returns records that give another State the versions and the ids of this one.
func (s *State) Snapshot() (out []Record) {
	for _, subject := range s.Subjects() {
		for _, v := range s.subjects[subject].all() {
			out = append(out, schemaRecord(v))
		}
	}
	ids := idsValue{Last: map[string]int32{}}
	for name, c := range s.contexts {
		ids.Last[name] = s.lastUsed(name)
		for id, all := range c.ids {
			if guids := all.conflictingGUIDs(); guids != nil {
				out = append(out, contextID{name, id}.record(guids))
			}
		}
	}
	return append(out, Record{idsKey.bytes(), encode(ids)})
}

// SetOtherPartitions gives the State copies of the other partitions, which it only reads.
func (s *State) SetOtherPartitions(others []*State) {
	if !slices.Equal(s.others, others) {
		s.others = others
		clear(s.sources)
	}
}

func (s *State) partitions(yield func(*State) bool) {
	if yield(s) {
		slices.Values(s.others)(yield)
	}
}

// inAnyPartition returns the first version that find returns.
func (s *State) inAnyPartition(find func(*State) *Version) *Version {
	for p := range s.partitions {
		if v := find(p); v != nil {
			return v
		}
	}
	return nil
}

// referenced finds the target of a reference of a version, or of a draft if from is nil. An older release may have used the place
// again in partition 0, which a version of another partition cannot mean. STORED(0.4)
func (s *State) referenced(to place, from *Version) *Version {
	if from != nil && slices.ContainsFunc(s.others, func(p *State) bool { return p.at(from.place()) == from }) {
		for _, p := range s.others {
			if v := p.at(to); v != nil {
				return v
			}
		}
	}
	return s.inAnyPartition(func(p *State) *Version { return p.at(to) })
}

// lastNumber returns the highest version number of a subject in any partition, or 0.
func (s *State) lastNumber(subject string) (last int32) {
	for p := range s.partitions {
		if all := p.subjects[subject].all(); len(all) > 0 {
			last = max(last, all[len(all)-1].Number)
		}
	}
	return last
}

// idMeansOther reports whether the id of a version stands for another schema, in any partition.
func (s *State) idMeansOther(context string, v *Version) bool {
	known := s.inAnyPartition(func(p *State) *Version { return p.withID(context, v.ID) })
	return known != nil && !known.equal(v.Content)
}

// conflictsBetweenPartitions leaves out the conflicts within a partition, which its own leader counts.
func (s *State) conflictsBetweenPartitions() (n int) {
	for _, p := range s.others {
		for name, c := range p.contexts {
			for id := range c.ids {
				if s.idMeansOther(name, p.withID(name, id)) {
					n++
				}
			}
		}
	}
	return n
}

// onlyInPartitionZero refuses the permanent deletion of a version that another partition would go on serving.
func (s *State) onlyInPartitionZero(v *Version) error {
	for i, p := range s.others {
		if other := p.at(v.place()); other != nil && other.sameSchema(v) {
			return reject(NotPermitted, "Version %d of subject %s is also in partition %d of the topic _schemas, to which the registry does not write. "+
				"Produce a tombstone for its key to that partition first", v.Number, shorten(v.Subject), i+1)
		}
	}
	return nil
}
