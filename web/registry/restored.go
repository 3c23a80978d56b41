package registry

import (
	"math"
	"slices"
)

// Restored keeps a registry whose log may have lost its end from giving the lost ids again. Records with those ids would be read with
// the wrong schema. The zero value skips no id.
type Restored struct {
	// Floor is below all new ids, also in a context of which the log has no record left.
	Floor int32
	// Margin is skipped once for each loss. That matters if ids are above Floor.
	Margin int32
	// AtMs has the times of the restores and cutovers, in their order.
	AtMs []int64
	// Elections counts the elections of a leader that may have lacked records.
	Elections int32
}

// losses names the losses up to some point. The topic stores those for which ids have been skipped.
type losses struct {
	RestoreMs int64 `json:"restoreMs,omitempty"`
	Elections int32 `json:"elections,omitempty"`
}

func (r Restored) losses() losses {
	l := losses{Elections: r.Elections}
	if len(r.AtMs) > 0 {
		l.RestoreMs = r.AtMs[len(r.AtMs)-1]
	}
	return l
}

func (s *State) skipIsDue() bool { return s.skipped != s.Restored.losses() }

// afterSkip returns the highest id that may have been given, if last is the highest in the log.
func (s *State) afterSkip(last int32) int32 {
	r := s.Restored
	if s.skipIsDue() {
		restores := len(r.AtMs) - 1 - slices.Index(r.AtMs, s.skipped.RestoreMs)
		for range restores + int(max(0, r.Elections-max(0, s.skipped.Elections))) {
			last += min(r.Margin, (math.MaxInt32-last)/2)
		}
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
