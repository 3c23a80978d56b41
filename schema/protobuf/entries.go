package protobuf

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// placeholderSuffix ends the name of an empty message that takes the index of a map's entry.
const placeholderSuffix = "_IndexPlaceholder"

// WithMaps returns the canonical text with no map entry written out.
func (s *schema) WithMaps() string {
	if len(s.compiled.written.spelledOut) == 0 {
		return s.canonical
	}
	file := *s.compiled
	file.written.spelledOut = nil
	return printFile(&file, false)
}

// HasPlaceholders implements [registry.MapPrinter].
func (s *schema) HasPlaceholders() bool { return len(s.compiled.written.placeholders) > 0 }

// WithPlaceholders returns a text in which both Java and compilers find the messages of records at the indexes of the descriptor.
func (s *schema) WithPlaceholders(normalized bool) string {
	in := s.compiled.written.placeholders
	if len(in) == 0 {
		in = s.needPlaceholders()
	}
	if len(in) == 0 || !normalized && !s.HasPlaceholders() && s.NormalizingShiftsIndexes() {
		return ""
	}
	p := newPrinter(s.compiled, normalized)
	p.placeholders = in
	return p.print()
}

// needPlaceholders returns the messages in which a map precedes a record. The type of a field is not expected to be a record by itself.
func (s *schema) needPlaceholders() map[protoreflect.FullName]bool {
	if !strings.Contains(s.normalized, "map<") || strings.Contains(s.canonical, placeholderSuffix) { // A name could be taken.
		return nil
	}
	all, fieldTypes := listOf(s.file.Messages()), map[protoreflect.FullName]bool{}
	for i := 0; i < len(all); i++ {
		all = append(all, listOf(all[i].Messages())...)
		for _, f := range listOf(all[i].Fields()) {
			if m := f.Message(); m != nil && m != all[i] {
				fieldTypes[m.FullName()] = true
			}
		}
	}
	var hasRecord func(protoreflect.MessageDescriptor) bool
	hasRecord = func(m protoreflect.MessageDescriptor) bool {
		return !fieldTypes[m.FullName()] || slices.ContainsFunc(listOf(m.Messages()), hasRecord)
	}
	in := map[protoreflect.FullName]bool{}
	for _, m := range all {
		nested := listOf(m.Messages())
		if i := slices.IndexFunc(nested, protoreflect.MessageDescriptor.IsMapEntry); i >= 0 && slices.ContainsFunc(nested[i:], hasRecord) && !hasGroup(m) {
			in[m.FullName()] = true
		}
	}
	return in
}

// hasGroup says whether a field declares a nested message, which then cannot be printed before the fields.
func hasGroup(m protoreflect.MessageDescriptor) bool {
	return slices.ContainsFunc(append(listOf(m.Fields()), listOf(m.Extensions())...), isGroup)
}

// replacePlaceholders moves map entries to the indexes of their placeholders. It returns the messages that had any.
func replacePlaceholders(all []element, users map[string][]element) map[protoreflect.FullName]bool {
	in := map[protoreflect.FullName]bool{}
	for _, e := range all {
		m, ok := e.descriptor.(*descriptorpb.DescriptorProto)
		if !ok {
			continue
		}
		var entries, nested []*descriptorpb.DescriptorProto
		for _, n := range m.NestedType {
			if n.GetOptions().GetMapEntry() {
				entries = append(entries, n)
			} else {
				nested = append(nested, n)
			}
		}
		replaced := 0
		for i, n := range nested {
			if replaced < len(entries) && strings.HasSuffix(n.GetName(), placeholderSuffix) &&
				len(n.Field)+len(n.NestedType)+len(n.EnumType)+len(n.Extension)+len(users["."+string(e.name)+"."+n.GetName()]) == 0 {
				nested[i] = entries[replaced]
				replaced++
			}
		}
		if replaced > 0 {
			m.NestedType, in[e.name] = slices.Concat(nested, entries[replaced:]), true
		}
	}
	return in
}
