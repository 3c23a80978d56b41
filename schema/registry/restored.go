package registry

import "math"

// Restored keeps a registry whose log may have lost its end from giving the lost ids again. Records with those ids would be read with
// the wrong schema. The zero value skips no id.
type Restored struct {
	// Floor is below all new ids, also in a context of which the log has no record left.
	Floor int32
	// Margin is the least that is skipped when Floor has changed.
	Margin int32
}

func (s *State) skipIsDue() bool { return s.storedFloor != s.Restored.Floor }

// afterSkip returns the highest id that may have been given, if last is the highest in the log. Ids rise by as much as the floor
// has, which also protects those that are above it.
func (s *State) afterSkip(last int32) int32 {
	r := s.Restored
	if s.skipIsDue() {
		last += min(max(r.Margin, r.Floor-s.storedFloor), (math.MaxInt32-last)/2)
	}
	return max(last, r.Floor)
}

// lastUsed returns the highest id of a context that this registry or a lost one may have given.
func (s *State) lastUsed(context string) int32 {
	last := s.afterSkip(s.context(context).last)
	for _, p := range s.others {
		if c := p.contexts[context]; c != nil {
			last = max(last, c.last)
		}
	}
	return last
}
