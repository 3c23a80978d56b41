package protobuf

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregor-broker/gregor/schema/registry"
)

var (
	_ registry.Encoder    = (*schema)(nil)
	_ registry.MessageSet = (*schema)(nil)
)

// Payload writes a message, with its indexes before it. It takes Protobuf's own JSON, and the short
// forms of decimals, dates and times.
func (s *schema) Payload(text []byte, message string) ([]byte, error) {
	descriptor, err := s.messageNamed(message)
	if err != nil {
		return nil, err
	}
	// protojson rejects short forms, so only a record that has one needs rewriting.
	value, reader := dynamicpb.NewMessage(descriptor), protojson.UnmarshalOptions{Resolver: s.types, RecursionLimit: maxDepth}
	if s.mayBeMisread || reader.Unmarshal(text, value) != nil {
		if text, err = s.standardJSON(descriptor, text); err != nil {
			return nil, err
		}
		if err := reader.Unmarshal(text, value); err != nil {
			return nil, errors.New(errorPosition.ReplaceAllString(err.Error(), ""))
		}
	}
	return proto.MarshalOptions{Deterministic: true}.MarshalAppend(s.indexesOf(descriptor), value)
}

func anyReachesAmbiguity(messages protoreflect.MessageDescriptors, seen map[protoreflect.MessageDescriptor]bool) bool {
	for i := range messages.Len() {
		if m := messages.Get(i); reachesAmbiguity(m, seen) || anyReachesAmbiguity(m.Messages(), seen) {
			return true
		}
	}
	return false
}

// reachesAmbiguity looks for an Any, and for a field whose name is the JSON name of another field.
func reachesAmbiguity(m protoreflect.MessageDescriptor, seen map[protoreflect.MessageDescriptor]bool) bool {
	seen[m] = true
	for i := range m.Fields().Len() {
		f := m.Fields().Get(i)
		other := m.Fields().ByJSONName(f.TextName())
		if other != nil && other != f || f.Message() != nil && !seen[f.Message()] && reachesAmbiguity(f.Message(), seen) {
			return true
		}
	}
	return m.FullName() == anyMessage
}

// errorPosition points into the rewritten JSON, which the user has not seen.
var errorPosition = regexp.MustCompile(`^proto:.(syntax error )?(\(line \d+:\d+\): )?`)

// Messages implements registry.MessageSet.
func (s *schema) Messages() (names []string) {
	for _, m := range appendDeclared(nil, recordsFile(s.file).Messages()) {
		names = append(names, string(m.FullName()))
	}
	return names
}

// MessageOf implements registry.MessageSet. It names no message that Payload would give other indexes.
func (s *schema) MessageOf(payload []byte) string {
	if m, _, err := s.message(payload); err == nil && (m.Parent() == m.ParentFile() || bytes.HasPrefix(payload, s.indexesOf(m)) && !s.mayBeOther(m, payload)) {
		return string(m.FullName())
	}
	return ""
}

func appendDeclared(all []protoreflect.MessageDescriptor, in protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	for i := range in.Len() {
		if m := in.Get(i); !m.IsMapEntry() {
			all = appendDeclared(append(all, m), m.Messages())
		}
	}
	return all
}

func (s *schema) messageNamed(name string) (protoreflect.MessageDescriptor, error) {
	for _, m := range appendDeclared(nil, recordsFile(s.file).Messages()) {
		if name == "" || name == string(m.FullName()) {
			return m, nil
		}
	}
	return nil, fmt.Errorf("the schema has no message %q", name)
}

// standardJSON writes the short forms out, which protojson does not know.
func (s *schema) standardJSON(m protoreflect.MessageDescriptor, text []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	var v any
	if err := cmp.Or(json.Unmarshal(text, new(json.RawMessage)), d.Decode(&v)); err != nil {
		return nil, fmt.Errorf("this is not JSON: %w", err)
	}
	v, err := s.expandMessage(m, v, 0)
	if err != nil {
		return nil, err
	}
	return json.Marshal(v)
}

func (s *schema) expandMessage(m protoreflect.MessageDescriptor, v any, depth int) (_ any, err error) {
	members, ok := v.(map[string]any)
	if !ok || depth > maxDepth {
		return fieldsOfReadable(m.FullName(), v)
	}
	if m.FullName() == anyMessage {
		return s.expandAny(members, depth+1)
	}
	for name, member := range members {
		named := m.Fields().ByTextName(name)
		f := cmp.Or(m.Fields().ByJSONName(name), named)
		if named != nil && named != f { // protojson would fill the other field.
			return nil, fmt.Errorf("%s cannot be written: JSON has the same name for the field %s", name, f.Name())
		}
		if f != nil && f.Message() != nil {
			if members[name], err = s.expandField(f, member, depth+1); err != nil {
				return nil, fmt.Errorf("%s: %w", name, err)
			}
		}
	}
	return members, nil
}

const anyMessage = "google.protobuf.Any"

// expandAny takes an Any as it is shown, with its message under "value". protojson wants the fields beside "@type".
func (s *schema) expandAny(members map[string]any, depth int) (_ any, err error) {
	url, _ := members["@type"].(string)
	kind, unknown := s.types.FindMessageByURL(url)
	if unknown != nil {
		return members, nil //nolint:nilerr // protojson names the type
	}
	m := kind.Descriptor()
	switch {
	case m.FullName() == anyMessage:
		members["value"], err = s.expandMessage(m, members["value"], depth)
		return members, err
	case m.FullName().Parent() == "google.protobuf": // Those with a form of their own stay under "value".
		return members, nil
	}
	if fields, ok := members["value"].(map[string]any); ok && len(members) == 2 && isWhole(m, fields) {
		fields["@type"], members = url, fields
	}
	return s.expandMessage(m, members, depth)
}

// isWhole says whether what an Any has under "value" is its message. It may also be that message's own field of this name.
func isWhole(m protoreflect.MessageDescriptor, members map[string]any) bool {
	own := fieldNamed(m, "value")
	if own == nil || own.Message() == nil || len(members) == 0 {
		return true
	}
	_, deeper := members["value"].(map[string]any)
	return hasFields(m, members) && (deeper || !hasFields(own.Message(), members))
}

func hasFields(m protoreflect.MessageDescriptor, members map[string]any) bool {
	for name := range members {
		if fieldNamed(m, name) == nil {
			return false
		}
	}
	return true
}

func fieldNamed(m protoreflect.MessageDescriptor, name string) protoreflect.FieldDescriptor {
	return cmp.Or(m.Fields().ByJSONName(name), m.Fields().ByTextName(name))
}

func (s *schema) expandField(f protoreflect.FieldDescriptor, v any, depth int) (_ any, err error) {
	switch {
	case f.IsList():
		items, _ := v.([]any) // protojson refuses anything else
		for i := 0; i < len(items) && err == nil; i++ {
			items[i], err = s.expandMessage(f.Message(), items[i], depth)
		}
	case !f.IsMap():
		return s.expandMessage(f.Message(), v, depth)
	case f.MapValue().Message() != nil:
		entries, _ := v.(map[string]any)
		for key, entry := range entries {
			if entries[key], err = s.expandMessage(f.MapValue().Message(), entry, depth); err != nil {
				break
			}
		}
	}
	return v, err
}
