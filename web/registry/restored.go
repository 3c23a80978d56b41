package registry

import "math"

// Restored keeps a registry that was restored from a backup from giving the ids again that the lost registry gave later. Records with
// those ids may have left the cluster, and would be read with the wrong schema. The cutover of a link counts as a restore.
// The zero value skips no id.
type Restored struct {
	// Floor is below all new ids.
	Floor int32
	// Margin is skipped once for each time in AtMs, which has those of the restores, that is later than the highest id. That matters if
	// imported ids are above Floor.
	Margin int32
	AtMs   []int64
}

// lastUsed returns the highest id of a context that this registry or a lost one may have given.
func (s *State) lastUsed(context string) int32 {
	last := s.context(context).last
	if v := s.withID(context, last); v != nil {
		for _, restored := range s.Restored.AtMs {
			if v.Time < restored {
				last += min(s.Restored.Margin, (math.MaxInt32-last)/2)
			}
		}
	}
	for _, p := range s.others {
		if c := p.contexts[context]; c != nil {
			last = max(last, c.last)
		}
	}
	return max(last, s.Restored.Floor)
}
