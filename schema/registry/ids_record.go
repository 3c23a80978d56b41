package registry

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"
)

// idsKey is of a type that Confluent's registry passes over. Its subject keeps that registry's own NOOP records from replacing it.
var idsKey = key{Type: keyNoop, Subject: "__gregor_ids"}

// idsValue has what compaction would erase from the history of ids. Without it, old records could be read with the wrong schema.
type idsValue struct {
	// Last is the highest id of each context, whose schema may have been deleted permanently.
	Last map[string]int32 `json:"lastIds,omitempty"`
	// Floor is the Restored.Floor that Last allows for.
	Floor int32 `json:"floor,omitempty"`
	// GUIDs are those of an id that has several schemas, in the order of their arrival. Each such id has its own record.
	GUIDs []string `json:"guids,omitempty"`
}

type contextID struct {
	context string
	id      int32
}

func (v *Version) contextID() contextID {
	name, _ := SplitSubject(v.Subject)
	return contextID{name, v.ID}
}

// claimsPrefix is followed by ID/CONTEXT in the subject of a record with GUIDs.
const claimsPrefix = "__gregor_ids/"

// mostClaimRecords keeps one write far below the default of max.message.bytes.
const mostClaimRecords = 500

// record is a tombstone without guids.
func (c contextID) record(guids []string) Record {
	r := Record{Key: key{Type: keyNoop, Subject: claimsPrefix + strconv.Itoa(int(c.id)) + "/" + c.context}.bytes()}
	if len(guids) > 0 {
		r.Value = encode(idsValue{GUIDs: guids})
	}
	return r
}

// conflictingGUIDs is nil unless there are several claims.
func (all claims) conflictingGUIDs() (guids []string) {
	for i := 0; len(all) > 1 && i < len(all); i++ {
		guids = append(guids, all[i].ownGUID())
	}
	return guids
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
	if k == idsKey {
		s.storedLast, s.storedFloor = v.Last, v.Floor
	}
	rest, isClaims := strings.CutPrefix(k.Subject, claimsPrefix)
	number, name, _ := strings.Cut(rest, "/")
	if n, err := strconv.ParseInt(number, 10, 32); isClaims && err == nil {
		id := contextID{name, int32(n)}
		if s.storedClaims[id], s.changedClaims[id] = v.GUIDs, true; v.GUIDs == nil {
			delete(s.storedClaims, id)
		}
		s.context(name).ids[id.id].sort(v.GUIDs)
	}
}

// lastIDs is the record that keeps ids from being given twice.
func (s *State) lastIDs() Record {
	last := map[string]int32{}
	for name, c := range s.contexts {
		last[name] = s.afterSkip(c.last)
	}
	return Record{idsKey.bytes(), encode(idsValue{Last: last, Floor: s.Restored.Floor})}
}

// ProtectIDs returns the next records that keep the meaning of ids through a compaction, if the topic lacks any. Records of other
// writers can make them necessary at any time.
func (s *State) ProtectIDs() (out []Record) {
	if s.skipIsDue() {
		return []Record{s.lastIDs()}
	}
	if !s.lastProtected {
		for name, c := range s.contexts {
			if c.ids[c.last] == nil && c.last > s.storedLast[name] {
				out = append(out, s.lastIDs())
				break
			}
		}
		s.lastProtected = out == nil
	}
	for id := range s.changedClaims {
		if guids := s.context(id.context).ids[id.id].conflictingGUIDs(); slices.Equal(guids, s.storedClaims[id]) {
			delete(s.changedClaims, id)
		} else if out = append(out, id.record(guids)); len(out) >= mostClaimRecords {
			break
		}
	}
	return out
}
