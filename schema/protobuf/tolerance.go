package protobuf

import (
	"fmt"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/reporter"
	"github.com/bufbuild/protocompile/walk"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/gregor-broker/gregor/schema/registry"
)

// Java's serializers and Connect's converter write texts that protoc refuses. What the compiler
// would stumble over is taken out of the parsed file, and put back into the linked one.

// element is a file or anything that it declares.
type element struct {
	name       protoreflect.FullName
	descriptor proto.Message
}

// elements lists those of a file in an order that linking does not change.
func elements(file *descriptorpb.FileDescriptorProto) []element {
	all := []element{{protoreflect.FullName(file.GetPackage()), file}}
	_ = walk.DescriptorProtos(file, func(name protoreflect.FullName, d proto.Message) error { // never fails
		all = append(all, element{name, d})
		return nil
	})
	return all
}

// setAside is what was taken out of an element.
type setAside struct {
	// options are those that no visible file declares.
	options  []option
	mapEntry bool
	// fieldName is the real name of a field that is compiled under another.
	fieldName string
}

// tolerant lets the option map_entry pass, with which Java writes every map.
func tolerant() *reporter.Handler {
	return reporter.NewHandler(reporter.NewReporter(func(err reporter.ErrorWithPos) error {
		if strings.Contains(err.Error(), "map_entry option should not be set explicitly") {
			return nil
		}
		return err
	}, nil))
}

// takeOut prepares a text for the compiler.
func (n *node) takeOut() {
	file := n.parsed.FileDescriptorProto()
	all := elements(file)
	n.aside = make([]setAside, len(all))
	jsonNames := map[[2]string]bool{}
	for i, e := range all {
		aside := &n.aside[i]
		_, isMessage := e.descriptor.(*descriptorpb.DescriptorProto)
		deleteOptions(e.descriptor, func(o *descriptorpb.UninterpretedOption) bool {
			if isMessage && optionName(o) == "map_entry" {
				aside.mapEntry = o.GetIdentifierValue() == "true"
				return true
			}
			if n.declares(o, e.name) {
				return false
			}
			aside.options = append(aside.options, option{optionName(o), n.optionValue(o)})
			return true
		})
		// Columns such as user_id and userId have one name in JSON, which records do not use.
		if f, ok := e.descriptor.(*descriptorpb.FieldDescriptorProto); ok && f.Extendee == nil && file.GetSyntax() == "proto3" {
			inMessage := [2]string{string(e.name.Parent()), registry.DefaultJSONName(f.GetName())}
			if jsonNames[inMessage] {
				aside.fieldName = f.GetName()
				f.Name = proto.String(fmt.Sprintf("%s_field%d", f.GetName(), i))
				f.JsonName = proto.String(registry.DefaultJSONName(f.GetName()))
			}
			jsonNames[inMessage] = true
		}
	}
}

// asWritten is what a text says beyond its descriptor.
type asWritten struct {
	// pkg is the package, which may be no name in Protobuf.
	pkg string
	// unknownOptions are kept as text, by the full name of their element.
	unknownOptions map[protoreflect.FullName][]option
	// spelledOut are the maps' entries that the text declares as messages.
	spelledOut map[protoreflect.FullName]bool
	// placeholders are the messages in which the text has placeholders for map entries.
	placeholders map[protoreflect.FullName]bool
	// absent are the imports without a reference.
	absent []string
}

// putBack completes the linked form of the file.
func (n *node) putBack(linked *descriptorpb.FileDescriptorProto) {
	n.unknownOptions, n.spelledOut = map[protoreflect.FullName][]option{}, map[protoreflect.FullName]bool{}
	all := elements(linked)
	users := map[string][]element{}
	for i, aside := range n.aside {
		e := &all[i]
		if f, ok := e.descriptor.(*descriptorpb.FieldDescriptorProto); ok {
			if name := aside.fieldName; name != "" {
				if f.GetJsonName() == registry.DefaultJSONName(f.GetName()) {
					f.JsonName = proto.String(registry.DefaultJSONName(name))
				}
				f.Name, e.name = &name, e.name.Parent().Append(protoreflect.Name(name))
			}
			users[f.GetTypeName()] = append(users[f.GetTypeName()], *e)
		}
		if len(aside.options) > 0 {
			n.unknownOptions[e.name] = aside.options
		}
	}
	for i, aside := range n.aside {
		switch e := all[i]; {
		case !aside.mapEntry:
		case isMap(e, users["."+string(e.name)]):
			e.descriptor.(*descriptorpb.DescriptorProto).Options.MapEntry, n.spelledOut[e.name] = proto.Bool(true), true
		default:
			n.unknownOptions[e.name] = append(aside.options, option{"map_entry", "true"})
		}
	}
	n.placeholders = replacePlaceholders(all, users)
}

// isMap says whether an entry and the fields of its type are what a map field stands for.
func isMap(entry element, users []element) bool {
	if len(users) != 1 || users[0].name.Parent() != entry.name.Parent() {
		return false
	}
	f := users[0].descriptor.(*descriptorpb.FieldDescriptorProto)
	return f.GetLabel() == descriptorpb.FieldDescriptorProto_LABEL_REPEATED && registry.DefaultJSONName("_"+f.GetName())+"Entry" == string(entry.name.Name())
}

// needsEntries says whether a message's maps have to stay spelled out. Java counts the messages
// that a text declares for the indexes in records, so a later message would get another index.
func (w *asWritten) needsEntries(m protoreflect.MessageDescriptor) bool {
	seen := false
	for i := range m.Messages().Len() {
		nested := m.Messages().Get(i)
		if seen && !nested.IsMapEntry() {
			return true
		}
		seen = seen || w.spelledOut[nested.FullName()]
	}
	return false
}

// withoutAbsent takes the imports out that a client could not load.
func (w *asWritten) withoutAbsent(file *descriptorpb.FileDescriptorProto) {
	if len(w.absent) == 0 {
		return
	}
	all, public := file.Dependency, file.PublicDependency
	file.Dependency, file.PublicDependency, file.WeakDependency = nil, nil, nil
	for i, path := range all {
		if slices.Contains(w.absent, path) {
			continue
		}
		if slices.Contains(public, int32(i)) {
			file.PublicDependency = append(file.PublicDependency, int32(len(file.Dependency)))
		}
		file.Dependency = append(file.Dependency, path)
	}
}
