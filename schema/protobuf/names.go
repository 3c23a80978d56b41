package protobuf

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/gregor-broker/gregor/schema/registry"
)

// checkNames refuses a descriptor whose names are none, since the text that is printed from it
// would say something else. It also adds the names of fields in JSON, which most languages leave
// out and the compiler expects.
func checkNames(file *descriptorpb.FileDescriptorProto) error {
	if pkg := protoreflect.FullName(file.GetPackage()); pkg != "" && !pkg.IsValid() {
		return badName(string(pkg))
	}
	for _, m := range file.MessageType {
		if err := checkMessage(m); err != nil {
			return err
		}
	}
	for _, e := range file.EnumType {
		if err := checkEnum(e); err != nil {
			return err
		}
	}
	for _, s := range file.Service {
		if err := checkName(s); err != nil {
			return err
		}
		for _, m := range s.Method {
			if err := checkName(m); err != nil {
				return err
			}
		}
	}
	return checkFields(file.Extension)
}

func checkMessage(m *descriptorpb.DescriptorProto) error {
	if err := checkName(m); err != nil {
		return err
	}
	for _, o := range m.OneofDecl {
		if err := checkName(o); err != nil {
			return err
		}
	}
	for _, e := range m.EnumType {
		if err := checkEnum(e); err != nil {
			return err
		}
	}
	for _, nested := range m.NestedType {
		if err := checkMessage(nested); err != nil {
			return err
		}
	}
	if err := checkFields(m.Extension); err != nil {
		return err
	}
	return checkFields(m.Field)
}

func checkEnum(e *descriptorpb.EnumDescriptorProto) error {
	for _, v := range e.Value {
		if err := checkName(v); err != nil {
			return err
		}
	}
	return checkName(e)
}

func checkFields(fields []*descriptorpb.FieldDescriptorProto) error {
	for _, f := range fields {
		if err := checkName(f); err != nil {
			return err
		}
		for _, name := range []string{f.GetTypeName(), f.GetExtendee()} {
			if name != "" && !protoreflect.FullName(strings.TrimPrefix(name, ".")).IsValid() {
				return badName(name)
			}
		}
		if f.JsonName == nil {
			f.JsonName = proto.String(registry.DefaultJSONName(f.GetName()))
		}
	}
	return nil
}

func checkName(of interface{ GetName() string }) error {
	if name := of.GetName(); !protoreflect.Name(name).IsValid() {
		return badName(name)
	}
	return nil
}

func badName(name string) error {
	return fmt.Errorf("the descriptor has the name %q, which Protobuf does not allow", name)
}
