package protobuf

import (
	"errors"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/gregor-broker/gregor/schema/registry"
)

var _ registry.Tagger = (*schema)(nil)

// appendTaggable adds all messages and their fields.
func appendTaggable(all []protoreflect.Descriptor, of parent) []protoreflect.Descriptor {
	for i := range of.Messages().Len() {
		if m := of.Messages().Get(i); !m.IsMapEntry() {
			all = append(all, m)
			for j := range m.Fields().Len() {
				all = append(all, m.Fields().Get(j))
			}
			all = appendTaggable(all, m)
		}
	}
	return all
}

// Entities names messages and fields without their package. A path may name a field's oneof.
func (s *schema) Entities() (entities []registry.Entity) {
	for _, d := range appendTaggable(nil, s.file) {
		f, isField := d.(protoreflect.FieldDescriptor)
		e := registry.Entity{Paths: []string{relative(d), string(d.FullName())}, Field: isField}
		if isField && oneofOf(f) != nil {
			e.Paths = append(e.Paths, relative(oneofOf(f))+"."+string(f.Name()))
		}
		if meta, tags := s.compiled.tagFields(d); meta != nil {
			list := s.compiled.resolve(d.Options()).Get(meta).Message().Get(tags).List()
			for i := range list.Len() {
				e.Tags = append(e.Tags, list.Get(i).String())
			}
		}
		entities = append(entities, e)
	}
	return entities
}

// tagFields finds the option that has an element's tags, and their field in it. Both are nil if
// the file does not import them.
func (c *compiled) tagFields(d protoreflect.Descriptor) (meta, tags protoreflect.FieldDescriptor) {
	name := protoreflect.FullName("confluent.message_meta")
	if _, isField := d.(protoreflect.FieldDescriptor); isField {
		name = "confluent.field_meta"
	}
	found, err := c.options.FindExtensionByName(name)
	if err != nil {
		return nil, nil
	}
	// A reference can declare anything under that name.
	meta = found.TypeDescriptor()
	if meta.Message() == nil || meta.IsList() || meta.ContainingMessage().FullName() != d.Options().ProtoReflect().Descriptor().FullName() {
		return nil, nil
	}
	if tags = meta.Message().Fields().ByName("tags"); tags == nil || !tags.IsList() || tags.Kind() != protoreflect.StringKind {
		return nil, nil
	}
	return meta, tags
}

// WithTags implements [registry.Tagger].
func (s *schema) WithTags(tags map[int][]string) (string, error) {
	file := s.compiled
	if _, err := file.options.FindExtensionByName("confluent.field_meta"); err != nil && len(tags) > 0 {
		if file, err = compile(s.canonical+metaImport, s.references); err != nil {
			return "", err
		}
	}
	p, all := newPrinter(file, false), appendTaggable(nil, s.file)
	p.placeholders = s.compiled.written.placeholders
	for i, texts := range tags {
		meta, field := file.tagFields(all[i])
		if meta == nil {
			return "", errors.New("the schema's " + metaPath + " has no tags")
		}
		options := file.resolve(all[i].Options())
		value := options.Mutable(meta).Message()
		value.Clear(field)
		for _, text := range texts {
			value.Mutable(field).List().Append(protoreflect.ValueOfString(text))
		}
		if proto.Size(value.Interface()) == 0 {
			options.Clear(meta)
		}
		p.replaced[all[i].FullName()] = options.Interface()
	}
	return p.print(), nil
}
