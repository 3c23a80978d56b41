package registry

import "slices"

// An id stands for the first content that it had, until all versions with that content are deleted permanently. This registry never
// writes a second content, but the topic has other writers: a copy that arrives late, or a registry that had two leaders.

// claim is a content with the versions that give it one id.
type claim struct {
	*Content
	// first stands for all places.
	first  place
	places map[place]bool
}

// claims are those to one id, in the order of their arrival.
type claims []*claim

func (all claims) index(c *Content) int {
	return slices.IndexFunc(all, func(other *claim) bool { return other.equal(c) })
}

func (v *Version) sameSchema(other *Version) bool { return v.ID == other.ID && v.equal(other.Content) }

// Conflicts counts the schemas whose id stands for another schema.
func (s *State) Conflicts() int { return s.conflicts + s.conflictsBetweenPartitions() }

func (s *State) conflict(earlier, later *Version) {
	if s.OnConflict != nil {
		s.OnConflict(earlier, later)
	}
}

// withID is any version with the content that an id stands for, or nil.
func (s *State) withID(context string, id int32) *Version {
	if c := s.contexts[context]; c != nil && c.ids[id] != nil {
		return s.at(c.ids[id][0].first)
	}
	return nil
}

// share lets versions with one id have one content in memory.
func (s *State) share(c *context, v *Version) {
	if i := c.ids[v.ID].index(v.Content); i >= 0 {
		if other := s.at(c.ids[v.ID][i].first); other.sum == v.sum {
			v.Content, v.GUID = other.Content, other.GUID
			return
		}
	}
	v.GUID = v.guid().String()
}

// claim indexes a version by its id and by its content.
func (s *State) claim(c *context, v *Version) {
	c.last = max(c.last, v.ID)
	i := c.ids[v.ID].index(v.Content)
	if i < 0 {
		if i = len(c.ids[v.ID]); i > 0 {
			s.conflicts++
			s.conflict(s.at(c.ids[v.ID][0].first), v)
		}
		c.ids[v.ID] = append(c.ids[v.ID], &claim{Content: v.Content, first: v.place(), places: map[place]bool{}})
	}
	c.ids[v.ID][i].places[v.place()] = true
	if len(c.ids[v.ID]) > 1 {
		c.ids[v.ID].sort(s.storedClaims[v.contextID()])
		s.changedClaims[v.contextID()] = true
	}
	if at, known := slices.BinarySearch(c.contents[v.key()], v.ID); !known {
		c.contents[v.key()] = slices.Insert(c.contents[v.key()], at, v.ID)
	}
}

// release undoes claim.
func (s *State) release(c *context, v *Version) {
	i := c.ids[v.ID].index(v.Content)
	own := c.ids[v.ID][i]
	delete(own.places, v.place())
	for p := range own.places {
		if own.first == v.place() {
			own.first = p // any will do
		}
		return
	}
	if c.ids[v.ID] = slices.Delete(c.ids[v.ID], i, i+1); len(c.ids[v.ID]) > 0 {
		s.conflicts--
		s.changedClaims[v.contextID()] = true
	} else {
		delete(c.ids, v.ID)
	}
	if s.withKey(c.ids[v.ID], v.key()) == nil {
		others := slices.DeleteFunc(c.contents[v.key()], func(other int32) bool { return other == v.ID })
		if c.contents[v.key()] = others; len(others) == 0 {
			delete(c.contents, v.key())
		}
	}
}

// withKey finds a version with a guid among the claims to an id, or nil.
func (s *State) withKey(all claims, k contentKey) *Version {
	for _, c := range all {
		if v := s.at(c.first); v.key() == k {
			return v
		}
		for p := range c.places { // Another registry may have computed another guid for the same content.
			if v := s.at(p); v.key() == k {
				return v
			}
		}
	}
	return nil
}
