package protobuf

import (
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// WithMaps returns the canonical text with no map entry written out.
func (s *schema) WithMaps() string {
	if len(s.compiled.written.spelledOut) == 0 {
		return s.canonical
	}
	file := *s.compiled
	file.written.spelledOut = nil
	return printFile(&file, false)
}

// WithMapEntries returns the text in which Java finds the messages of records at the indexes of the descriptor. It returns "" if
// the canonical text will do. A nested message that is the type of a field is not expected to be a record by itself.
func (s *schema) WithMapEntries() string {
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
	file := *s.compiled
	file.written.spelledOut = map[protoreflect.FullName]bool{}
	for _, m := range all {
		nested := listOf(m.Messages())
		if i := slices.IndexFunc(nested, protoreflect.MessageDescriptor.IsMapEntry); i >= 0 && slices.ContainsFunc(nested[i:], hasRecord) {
			for _, n := range nested {
				file.written.spelledOut[n.FullName()] = n.IsMapEntry()
			}
		}
	}
	if len(file.written.spelledOut) == 0 {
		return ""
	}
	text := printFile(&file, false)
	if _, err := compileSource(text, s.references); err != nil {
		return "" // Editions have features that only a map may have.
	}
	return text
}
