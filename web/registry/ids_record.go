package registry

import (
	"encoding/json"
	"reflect"
	"slices"
)

// idsKey is of a type that Confluent's registry passes over. Its subject keeps that registry's own NOOP records from replacing it.
var idsKey = key{Type: keyNoop, Subject: "__gregor_ids"}

// idsValue has what compaction would erase from the history of ids, by context. Without it, old records could be read with the wrong schema.
type idsValue struct {
	// Last is the highest id, whose schema may have been deleted permanently.
	Last map[string]int32 `json:"lastIds"`
	// Claims has the guids of each id that has several schemas, in the order of their arrival.
	Claims map[string]map[int32][]string `json:"claims,omitempty"`
}

// ownGUID does not depend on which registry wrote the content.
func (c *claim) ownGUID() string {
	content := *c.Content
	content.sum = ""
	return content.guid().String()
}

// sort puts the claims with these guids first, in that order.
func (all claims) sort(guids []string) {
	rank := func(c *claim) int {
		if i := slices.Index(guids, c.ownGUID()); i >= 0 {
			return i
		}
		return len(guids)
	}
	slices.SortStableFunc(all, func(a, b *claim) int { return rank(a) - rank(b) })
}

func (s *State) replayIDs(k key, value []byte) {
	var v idsValue
	if json.Unmarshal(value, &v) != nil {
		v = idsValue{}
	}
	for name, last := range v.Last {
		c := s.context(name)
		c.last = max(c.last, last)
	}
	if k != idsKey {
		return
	}
	s.storedIDs = v
	for name, ids := range v.Claims {
		for id, guids := range ids {
			s.context(name).ids[id].sort(guids)
		}
	}
}

func (s *State) currentIDs() idsValue {
	v := idsValue{Last: map[string]int32{}}
	if s.conflicts > 0 {
		v.Claims = map[string]map[int32][]string{}
	}
	for name, c := range s.contexts {
		if v.Last[name] = c.last; s.conflicts == 0 {
			continue
		}
		v.Claims[name] = map[int32][]string{}
		for id, all := range c.ids {
			for i := 0; len(all) > 1 && i < len(all); i++ {
				v.Claims[name][id] = append(v.Claims[name][id], all[i].ownGUID())
			}
		}
	}
	return v
}

// lastIDs is the record that keeps ids from being given twice.
func (s *State) lastIDs() Record { return Record{idsKey.bytes(), encode(s.currentIDs())} }

// ProtectIDs returns the record that keeps the meaning of ids through a compaction, if the topic lacks it. Records of other
// writers can make it necessary at any time.
func (s *State) ProtectIDs() []Record {
	if s.idsProtected {
		return nil
	}
	due := !reflect.DeepEqual(s.currentIDs().Claims, s.storedIDs.Claims)
	for name, c := range s.contexts {
		due = due || c.ids[c.last] == nil && c.last > s.storedIDs.Last[name]
	}
	if s.idsProtected = !due; due {
		return []Record{s.lastIDs()}
	}
	return nil
}
