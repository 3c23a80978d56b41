package protobuf

import (
	"github.com/bufbuild/protocompile/protoutil"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/gregor-broker/gregor/schema/schemacheck"
)

// messageShape is what validation needs of a message. Descriptors are too slow to ask for each field, and too large to keep.
type messageShape struct {
	// low has the fields by their number, as far as the numbers are dense. high has the other fields.
	low      []*fieldShape
	high     map[protowire.Number]*fieldShape
	required []*fieldShape
}

type fieldShape struct {
	name string
	wire protowire.Type
	// message is nil for a scalar.
	message *messageShape
	// requiredAt is the field's place in messageShape.required, or -1.
	requiredAt          int
	repeated, checkUTF8 bool
}

func (m *messageShape) field(number protowire.Number) *fieldShape {
	if int(number) < len(m.low) {
		return m.low[number]
	}
	return m.high[number]
}

// indexTree finds a message by its indexes.
type indexTree struct {
	// message is nil for the file, and for the entry of a map.
	message *messageShape
	nested  []*indexTree
}

type validator struct {
	// files has a tree for each way in which serializers count messages.
	files []*indexTree
	size  int
}

var (
	_ schemacheck.Compiler         = (*schema)(nil)
	_ schemacheck.IndexedValidator = (*validator)(nil)
)

// counting lists the messages that a serializer counts.
type counting func(protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor

// Validator implements schemacheck.Compiler.
func (s *schema) Validator() schemacheck.Validator {
	b := shapeBuilder{built: map[protoreflect.FullName]*messageShape{}}
	var files []*indexTree
	for _, counted := range []counting{s.inText, inDescriptor, withoutEntries} {
		files = append(files, &indexTree{nested: b.trees(recordsFile(s.file).Messages(), counted)})
	}
	return &validator{files: files, size: b.size}
}

// Size implements schemacheck.Validator.
func (v *validator) Size() int { return v.size }

type shapeBuilder struct {
	built map[protoreflect.FullName]*messageShape
	size  int
}

func (b *shapeBuilder) trees(all protoreflect.MessageDescriptors, counted counting) (trees []*indexTree) {
	for _, m := range counted(all) {
		tree := &indexTree{nested: b.trees(m.Messages(), counted)}
		if !m.IsMapEntry() {
			tree.message = b.message(m)
		}
		trees = append(trees, tree)
	}
	return trees
}

func (b *shapeBuilder) message(d protoreflect.MessageDescriptor) *messageShape {
	const messageBytes, fieldBytes = 256, 96
	if m := b.built[d.FullName()]; m != nil {
		return m
	}
	fields := d.Fields()
	m := &messageShape{low: make([]*fieldShape, 2*fields.Len()+1), high: map[protowire.Number]*fieldShape{}}
	b.built[d.FullName()] = m
	b.size += messageBytes
	for i := range fields.Len() {
		field := fields.Get(i)
		f := &fieldShape{
			name: string(field.Name()), wire: wireTypeOf(field.Kind()), requiredAt: -1,
			repeated: field.Cardinality() == protoreflect.Repeated, checkUTF8: requiresUTF8(field),
		}
		b.size += fieldBytes + len(field.FullName())
		if field.Message() != nil {
			f.message = b.message(field.Message())
		}
		if field.Cardinality() == protoreflect.Required {
			f.requiredAt = len(m.required)
			m.required = append(m.required, f)
		}
		if int(field.Number()) < len(m.low) {
			m.low[field.Number()] = f
		} else {
			m.high[field.Number()] = f
		}
	}
	return m
}

// requiresUTF8 is true for the strings of proto3, and by default for those of editions.
func requiresUTF8(field protoreflect.FieldDescriptor) bool {
	if field.Kind() != protoreflect.StringKind {
		return false
	}
	feature := (*descriptorpb.FeatureSet)(nil).ProtoReflect().Descriptor().Fields().ByName("utf8_validation")
	setting, err := protoutil.ResolveFeature(field, feature)
	return err == nil && setting.Enum() == descriptorpb.FeatureSet_VERIFY.Number()
}

func wireTypeOf(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}
