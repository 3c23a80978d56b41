package short

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/admin/recordjson"
)

// keyMatcher says which of some typed keys a record has. A key with a schema has other bytes for each schema id, so it is compared
// as JSON too.
type keyMatcher struct {
	// decode adds the JSON to a record, if the command decodes. record is reused for it.
	decode func(context.Context, *recordjson.Record) error
	record recordjson.Record
	// byBytes and byJSON have the numbers under which the keys were added.
	byBytes, byJSON map[string][]int
}

func newKeyMatcher(decode func(context.Context, *recordjson.Record) error) *keyMatcher {
	return &keyMatcher{decode: decode, byBytes: map[string][]int{}, byJSON: map[string][]int{}}
}

// add takes a key as it was typed. It may be JSON, or a string without its quotes.
func (m *keyMatcher) add(number int, key []byte) {
	m.addForm(number, recordjson.Data{Bytes: key, Decoded: key})
	if quoted, err := json.Marshal(string(key)); err == nil && utf8.Valid(key) {
		m.addForm(number, recordjson.Data{Bytes: key, Decoded: quoted})
	}
}

// addForm takes further bytes and JSON of a key.
func (m *keyMatcher) addForm(number int, key recordjson.Data) {
	note := func(in map[string][]int, form string) {
		if !slices.Contains(in[form], number) {
			in[form] = append(in[form], number)
		}
	}
	note(m.byBytes, string(key.Bytes))
	if form := canonicalJSON(key.Decoded); form != "" {
		note(m.byJSON, form)
	}
}

// match compares the key's bytes, and then the decoded key. If neither matches, undecoded is the record unless its key was decoded.
func (m *keyMatcher) match(ctx context.Context, r *kgo.Record) (numbers []int, undecoded *recordjson.Record, _ error) {
	if r.Key == nil {
		return nil, nil, nil
	}
	if numbers := m.byBytes[string(r.Key)]; numbers != nil {
		return numbers, nil, nil
	}
	m.record = fromKafka(r)
	m.record.Value = recordjson.Data{}
	if err := m.decode(ctx, &m.record); err != nil {
		return nil, nil, err
	}
	if m.record.Key.Decoded == nil {
		return nil, &m.record, nil
	}
	return m.byJSON[canonicalJSON(m.record.Key.Decoded)], nil, nil
}

// canonicalJSON has sorted members and no white space. It is empty for null, and for text that is not JSON. Numbers keep their
// digits, because ids may not fit into a float.
func canonicalJSON(text []byte) string {
	if !json.Valid(text) {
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
