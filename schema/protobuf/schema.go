package protobuf

import (
	"encoding/base64"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/gregor-broker/gregor/schema/registry"
)

// Format parses schemas.
type Format struct{}

var (
	_ registry.Format    = Format{}
	_ registry.Formatter = (*schema)(nil)
)

// schema is one file, linked with all that it imports.
type schema struct {
	file       protoreflect.FileDescriptor
	types      *dynamicpb.Types
	canonical  string
	normalized string
	compiled   *compiled
	references []registry.Reference
	sentFormat string
	// mayBeMisread says that protojson could accept JSON for one of the messages, and take it otherwise than standardJSON does.
	mayBeMisread bool
}

// Parse takes the text of a .proto file, or a FileDescriptorProto in base64.
func (Format) Parse(text string, references []registry.Reference) (registry.Schema, error) {
	file, err := compile(text, references)
	if err != nil {
		return nil, err
	}
	s := &schema{file: file.FileDescriptor, types: dynamicpb.NewTypes(file.files), canonical: printFile(file, false), normalized: printFile(file, true)}
	s.compiled, s.references = file, references
	s.mayBeMisread = anyReachesAmbiguity(s.file.Messages(), map[protoreflect.MessageDescriptor]bool{})
	if isDescriptor(text) {
		s.sentFormat = "serialized"
	}
	return s, nil
}

// SentFormat implements [registry.Sent].
func (s *schema) SentFormat() string { return s.sentFormat }

// TopLevelFields names the fields of the messages that are not nested.
func (s *schema) TopLevelFields() (names []string) {
	for i := range s.file.Messages().Len() {
		fields := s.file.Messages().Get(i).Fields()
		for j := range fields.Len() {
			names = append(names, string(fields.Get(j).Name()))
		}
	}
	return names
}

func (s *schema) Canonical() string  { return s.canonical }
func (s *schema) Normalized() string { return s.normalized }

// InFormat knows "serialized", the descriptor in base64. That is what clients ask for whose
// language has a runtime for Protobuf but no parser.
func (s *schema) InFormat(format string) (string, bool) {
	if format != "serialized" {
		return "", false
	}
	file := protodesc.ToFileDescriptorProto(s.file)
	file.Name = proto.String("schema.proto")
	s.compiled.written.withoutAbsent(file)
	raw, err := proto.MarshalOptions{Deterministic: true}.Marshal(file)
	if err != nil {
		return "", false
	}
	return base64.StdEncoding.EncodeToString(raw), true
}
