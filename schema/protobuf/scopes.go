package protobuf

import (
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// scopes knows all names that a file can see, and so which short name of a type means it.
type scopes struct {
	names map[protoreflect.FullName]bool
	pkg   protoreflect.FullName
}

func newScopes(file protoreflect.FileDescriptor) *scopes {
	s := &scopes{names: map[protoreflect.FullName]bool{}, pkg: file.Package()}
	seen := map[string]bool{}
	var add func(file protoreflect.FileDescriptor)
	add = func(file protoreflect.FileDescriptor) {
		if seen[file.Path()] {
			return
		}
		seen[file.Path()] = true
		for pkg := file.Package(); pkg != ""; pkg = pkg.Parent() {
			s.names[pkg] = true
		}
		s.add(file)
		for i := range file.Services().Len() {
			s.names[file.Services().Get(i).FullName()] = true
		}
		for i := range file.Imports().Len() {
			add(file.Imports().Get(i).FileDescriptor)
		}
	}
	add(file)
	return s
}

func (s *scopes) add(of parent) {
	for i := range of.Messages().Len() {
		m := of.Messages().Get(i)
		s.names[m.FullName()] = true
		for j := range m.Fields().Len() {
			s.names[m.Fields().Get(j).FullName()] = true
		}
		for j := range m.Oneofs().Len() {
			s.names[m.Oneofs().Get(j).FullName()] = true
		}
		s.add(m)
	}
	for i := range of.Enums().Len() {
		e := of.Enums().Get(i)
		s.names[e.FullName()] = true
		for j := range e.Values().Len() {
			s.names[e.Values().Get(j).FullName()] = true
		}
	}
	for i := range of.Extensions().Len() {
		s.names[of.Extensions().Get(i).FullName()] = true
	}
}

// short is the shortest name by which the scope can call a type. A name is looked up by its first
// part, from the inside out, and the first scope that has such a part decides.
func (s *scopes) short(target, from protoreflect.Descriptor) string {
	full := target.FullName()
	parts := strings.Split(string(full), ".")
	for i := len(parts) - 1; i >= 0; i-- {
		want := protoreflect.FullName(strings.Join(parts[:i+1], "."))
		scope := from.FullName()
		if _, ok := from.(protoreflect.FileDescriptor); ok {
			scope = s.pkg
		}
		for scope != "" && !s.names[scope.Append(protoreflect.Name(parts[i]))] {
			scope = scope.Parent()
		}
		if scope.Append(protoreflect.Name(parts[i])) == want && !isScalar(parts[i]) {
			return strings.Join(parts[i:], ".")
		}
	}
	return "." + string(full)
}

// full is the name of an option's extension, with a dot before it if something nearer hides it.
func (s *scopes) full(name protoreflect.FullName) string {
	first, _, _ := strings.Cut(string(name), ".")
	for scope := s.pkg; scope != ""; scope = scope.Parent() {
		if s.names[scope.Append(protoreflect.Name(first))] {
			return "." + string(name)
		}
	}
	return string(name)
}

// isScalar reports whether a name alone means a type of the language.
func isScalar(name string) bool {
	switch name {
	case "double", "float", "int32", "int64", "uint32", "uint64", "sint32", "sint64",
		"fixed32", "fixed64", "sfixed32", "sfixed64", "bool", "string", "bytes",
		"map", "group", "optional", "required", "repeated", "oneof", "message", "enum", "extend",
		"extensions", "reserved", "option", "stream", "to", "max":
		return true
	}
	return false
}
