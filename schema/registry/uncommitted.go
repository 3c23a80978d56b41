package registry

import (
	"cmp"
	"encoding/json"
	"slices"
)

// EndOffsetOf returns the offset below which the topic must be committed before a client may get a result.
func (s *State) EndOffsetOf(result any) (end int64) {
	switch r := result.(type) {
	case *Version:
		if stored := s.at(r.place()); stored != nil && stored.ID == r.ID {
			return stored.endOffset
		}
		return r.endOffset
	case *Case:
		for _, v := range r.history.all() {
			end = max(end, v.endOffset)
		}
		return end
	case KEK:
		return cmp.Or(s.Keys.endOffsets[r.id()], s.EndOffset)
	case DEK:
		return cmp.Or(s.Keys.endOffsets[r.id()], s.EndOffset)
	}
	return s.EndOffset
}

// CollidesWith reports whether a record has the key or the schema id of one of the others.
func (r Record) CollidesWith(others []Record) bool {
	k, context, id := r.identity()
	return slices.ContainsFunc(others, func(other Record) bool {
		otherKey, otherContext, otherID := other.identity()
		return k == otherKey || id >= 0 && id == otherID && context == otherContext
	})
}

// identity returns the id -1 for a record without a schema.
func (r Record) identity() (k key, context string, id int32) {
	k, _ = parseKey(r.Key)
	var v struct{ ID int32 }
	if k.Type != keySchema || json.Unmarshal(r.Value, &v) != nil {
		return k, "", -1
	}
	context, _ = SplitSubject(k.Subject)
	return k, context, v.ID
}
