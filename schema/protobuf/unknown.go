package protobuf

import (
	"slices"
	"strings"

	"github.com/bufbuild/protocompile/ast"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// Options mean nothing for records. So a file may have options that none of its imports declares.

const (
	metaPath   = "confluent/meta.proto"
	metaImport = "\nimport \"" + metaPath + "\";"
)

// extensionSet has the full names of a file's extensions.
type extensionSet map[protoreflect.FullName]bool

func extensionsOf(file *descriptorpb.FileDescriptorProto) extensionSet {
	set := extensionSet{}
	for _, e := range elements(file) {
		if f, ok := e.descriptor.(*descriptorpb.FieldDescriptorProto); ok && f.Extendee != nil {
			set[e.name] = true
		}
	}
	return set
}

// declares says whether an option is left to the compiler: it is one of the language, or the
// file sees its extension from a scope. A full name gets the dot before it that Java leaves out.
// Without it the compiler would look for confluent.field_meta inside a package io.confluent.
func (n *node) declares(o *descriptorpb.UninterpretedOption, scope protoreflect.FullName) bool {
	if !o.Name[0].GetIsExtension() {
		return true
	}
	name, absolute := strings.CutPrefix(o.Name[0].GetNamePart(), ".")
	for ; scope != "" && !absolute; scope = scope.Parent() {
		if n.visible[scope+"."+protoreflect.FullName(name)] {
			return true
		}
	}
	if !n.visible[protoreflect.FullName(name)] {
		return false
	}
	o.Name[0].NamePart = proto.String("." + name)
	return true
}

// lacksMeta says whether the file has Confluent's options without their import, as Connect writes
// it. The import is added then, since rules find their fields by the tags in these options.
func (n *node) lacksMeta() bool {
	return !slices.Contains(n.parsed.FileDescriptorProto().Dependency, metaPath) && !n.visible["confluent.field_meta"] &&
		slices.ContainsFunc(n.aside, func(a setAside) bool {
			return slices.ContainsFunc(a.options, func(o option) bool {
				return strings.HasPrefix(strings.TrimLeft(o.name, "(."), "confluent.") && strings.Contains(o.name, "_meta)")
			})
		})
}

// deleteOptions removes options from an element that is not linked yet.
func deleteOptions(descriptor proto.Message, unwanted func(*descriptorpb.UninterpretedOption) bool) {
	d := descriptor.ProtoReflect()
	field := d.Descriptor().Fields().ByName("options")
	if !d.Has(field) {
		return
	}
	list := d.Mutable(field).Message().Mutable(field.Message().Fields().ByName("uninterpreted_option")).List()
	kept := 0
	for i := range list.Len() {
		if o := list.Get(i); !unwanted(o.Message().Interface().(*descriptorpb.UninterpretedOption)) {
			list.Set(kept, o)
			kept++
		}
	}
	list.Truncate(kept)
}

func optionName(o *descriptorpb.UninterpretedOption) string {
	parts := make([]string, len(o.Name))
	for i, part := range o.Name {
		if parts[i] = part.GetNamePart(); part.GetIsExtension() {
			parts[i] = "(" + parts[i] + ")"
		}
	}
	return strings.Join(parts, ".")
}

// optionValue is the text of an option's value, without its comments and layout.
func (n *node) optionValue(o *descriptorpb.UninterpretedOption) string {
	return n.valueText(n.parsed.OptionNode(o).GetValue())
}

func (n *node) valueText(value ast.Node) string {
	var parts []string
	switch value := value.(type) {
	case ast.StringValueNode:
		return quote(value.AsString())
	case *ast.MessageLiteralNode:
		for _, f := range value.Elements {
			parts = append(parts, n.valueText(f.Name)+": "+n.valueText(f.Val))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case *ast.ArrayLiteralNode:
		for _, item := range value.Elements {
			parts = append(parts, n.valueText(item))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case ast.CompositeNode:
		for _, child := range value.Children() {
			parts = append(parts, n.valueText(child))
		}
		return strings.Join(parts, "")
	}
	return n.parsed.AST().NodeInfo(value).RawText()
}
