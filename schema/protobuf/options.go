package protobuf

import (
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"
)

// visibleExtensions are those of a file, of its imports, and of what these import publicly. The linker has a resolver
// for them too, but that would keep the linker's copy of all imports in memory for as long as the schema.
func visibleExtensions(root protoreflect.FileDescriptor) *protoregistry.Types {
	types, seen := &protoregistry.Types{}, map[string]bool{}
	var register func(protoreflect.ExtensionDescriptors, protoreflect.MessageDescriptors)
	register = func(extensions protoreflect.ExtensionDescriptors, messages protoreflect.MessageDescriptors) {
		for i := range extensions.Len() {
			_ = types.RegisterExtension(dynamicpb.NewExtensionType(extensions.Get(i))) // of two with one number, the first counts
		}
		for i := range messages.Len() {
			register(messages.Get(i).Extensions(), messages.Get(i).Messages())
		}
	}
	var visit func(protoreflect.FileDescriptor)
	visit = func(file protoreflect.FileDescriptor) {
		seen[file.Path()] = true
		register(file.Extensions(), file.Messages())
		for i := range file.Imports().Len() {
			if imported := file.Imports().Get(i); (file == root || imported.IsPublic) && !seen[imported.Path()] {
				visit(imported.FileDescriptor)
			}
		}
	}
	visit(root)
	return types
}

// resolve returns a copy of options in which the extensions that the file sees are known.
func (c *compiled) resolve(options proto.Message) protoreflect.Message {
	known := options.ProtoReflect().New()
	raw, err := proto.Marshal(options)
	if err != nil || (proto.UnmarshalOptions{Resolver: c.options}).Unmarshal(raw, known.Interface()) != nil {
		return known.New()
	}
	return known
}

// optionsOf lists the options of an element by name.
func (p *printer) optionsOf(d protoreflect.Descriptor) []option {
	message := p.replaced[d.FullName()]
	if message == nil {
		message = d.Options()
	}
	options := append(p.knownOptions(message), p.compiled.written.unknownOptions[d.FullName()]...)
	sortOptions(options)
	return options
}

// knownOptions lists the options that are set, by name. An option of the user's own is known by the
// extension that declares it. A descriptor has no name for any other, which is left out.
func (p *printer) knownOptions(message proto.Message) []option {
	if message == nil || !message.ProtoReflect().IsValid() {
		return nil
	}
	var options []option
	p.compiled.resolve(message).Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := string(f.Name())
		if f.IsExtension() {
			name = "(" + p.names.full(f.FullName()) + ")"
		}
		if f.IsList() {
			for i := range v.List().Len() {
				options = append(options, option{name, p.literal(f, v.List().Get(i))})
			}
			return true
		}
		options = append(options, option{name, p.literal(f, v)})
		return true
	})
	sortOptions(options)
	return options
}

func (p *printer) optionLines(options []option) {
	for _, o := range options {
		p.line("option %s = %s;", o.name, o.value)
	}
}

func (p *printer) inline(options []option) string {
	if len(options) == 0 {
		return ""
	}
	all := make([]string, len(options))
	for i, o := range options {
		all[i] = o.name + " = " + o.value
	}
	return " [" + strings.Join(all, ", ") + "]"
}

// literal writes the value of an option, or of a field inside one.
func (p *printer) literal(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	if f.Message() == nil {
		return scalar(f, v)
	}
	var fields []string
	v.Message().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		name := string(f.Name())
		switch {
		case f.IsExtension():
			name = "[" + string(f.FullName()) + "]"
		case f.Kind() == protoreflect.GroupKind && f.ParentFile().Syntax() == protoreflect.Proto2:
			name = string(f.Message().Name())
		}
		fields = append(fields, name+": "+p.member(f, v))
		return true
	})
	slices.Sort(fields)
	return "{" + strings.Join(fields, ", ") + "}"
}

func (p *printer) member(f protoreflect.FieldDescriptor, v protoreflect.Value) string {
	var all []string
	switch {
	case f.IsMap():
		v.Map().Range(func(k protoreflect.MapKey, v protoreflect.Value) bool {
			all = append(all, "{key: "+scalar(f.MapKey(), k.Value())+", value: "+p.literal(f.MapValue(), v)+"}")
			return true
		})
		slices.Sort(all)
	case f.IsList():
		for i := range v.List().Len() {
			all = append(all, p.literal(f, v.List().Get(i)))
		}
	default:
		return p.literal(f, v)
	}
	return "[" + strings.Join(all, ", ") + "]"
}
