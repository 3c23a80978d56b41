package records

import (
	"bytes"
	"encoding/json"
	"slices"
	"unicode/utf8"
)

// KeySet says which of some typed keys a record's key equals. Keys are equal if their bytes are. A key with a schema has other bytes for
// each schema id, so its decoded JSON counts too, in any order of its members, and with or without the members that are null.
type KeySet struct {
	// byBytes and byJSON have the numbers under which the keys were added.
	byBytes, byJSON map[string][]int
}

// NewKeySet returns an empty set.
func NewKeySet() *KeySet { return &KeySet{map[string][]int{}, map[string][]int{}} }

// Add takes a key as it was typed. It may be JSON, or a string without its quotes.
func (s *KeySet) Add(number int, typed []byte) {
	s.AddForm(number, typed, typed)
	if quoted, err := json.Marshal(string(typed)); err == nil && utf8.Valid(typed) {
		s.AddForm(number, typed, quoted)
	}
}

// AddForm takes further bytes and JSON of a key.
func (s *KeySet) AddForm(number int, stored, decoded []byte) {
	note := func(in map[string][]int, form string) {
		if !slices.Contains(in[form], number) {
			in[form] = append(in[form], number)
		}
	}
	note(s.byBytes, string(stored))
	if form := canonicalJSON(decoded); form != "" {
		note(s.byJSON, form)
	}
}

// MatchBytes returns the numbers of the keys that have these bytes. A null key equals none.
func (s *KeySet) MatchBytes(key []byte) []int {
	if key == nil {
		return nil
	}
	return s.byBytes[string(key)]
}

// MatchDecoded returns the numbers of the keys that equal the JSON which a schema has made of a key.
func (s *KeySet) MatchDecoded(decoded []byte) []int { return s.byJSON[canonicalJSON(decoded)] }

// canonicalJSON has sorted members and no white space. It is empty for null, and for text that is not JSON. Numbers keep their
// digits, because ids may not fit into a float.
func canonicalJSON(text []byte) string {
	if len(text) == 0 || !json.Valid(text) {
		return ""
	}
	var value any
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	if decoder.Decode(&value) != nil || value == nil {
		return ""
	}
	canonical, _ := json.Marshal(withoutNulls(value)) // it came from JSON
	return string(canonical)
}

// withoutNulls makes a key from before its schema got an optional field equal to the same key afterwards.
func withoutNulls(value any) any {
	members, _ := value.(map[string]any)
	for name, member := range members {
		if withoutNulls(member) == nil {
			delete(members, name)
		}
	}
	return value
}
