package protobuf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"
)

// A payload begins with the way from the file to its message, as indexes. Java counts the messages
// that the text declares. Other serializers count those of the descriptor, which has one more for each map.

// recordsFile is the file whose messages records hold. One that only passes an import on stands for that.
func recordsFile(file protoreflect.FileDescriptor) protoreflect.FileDescriptor {
	if file.Messages().Len() == 0 && file.Imports().Len() == 1 && file.Imports().Get(0).IsPublic {
		return file.Imports().Get(0).FileDescriptor
	}
	return file
}

// inText lists the messages that Java counts.
func (s *schema) inText(all protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	return slices.DeleteFunc(listOf(all), func(m protoreflect.MessageDescriptor) bool {
		w := &s.compiled.writtenInRecords
		return m.IsMapEntry() && !w.spelledOut[m.FullName()] && !w.placeholders[m.FullName().Parent()]
	})
}

// NormalizingShiftsIndexes implements [registry.Indexed]. A normalized text spells no map out.
func (s *schema) NormalizingShiftsIndexes() bool { return s.shiftsIndexes(s.file) }

func (s *schema) shiftsIndexes(in parent) bool {
	return slices.ContainsFunc(listOf(in.Messages()), func(m protoreflect.MessageDescriptor) bool {
		return s.compiled.written.needsEntries(m) || s.shiftsIndexes(m)
	})
}

func inDescriptor(all protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	return listOf(all)
}

// withoutEntries lists the messages that Confluent's JavaScript client counts.
func withoutEntries(all protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor {
	return slices.DeleteFunc(listOf(all), protoreflect.MessageDescriptor.IsMapEntry)
}

// indexesOf counts as Java does. Serializers write one zero for the first message.
func (s *schema) indexesOf(m protoreflect.MessageDescriptor) []byte {
	var path []int
	for ok := true; ok; m, ok = m.Parent().(protoreflect.MessageDescriptor) {
		path = append(path, slices.Index(s.inText(m.Parent().(parent).Messages()), m))
	}
	if slices.Equal(path, []int{0}) {
		return []byte{0}
	}
	b := binary.AppendVarint(nil, int64(len(path)))
	for _, index := range slices.Backward(path) {
		b = binary.AppendVarint(b, int64(index))
	}
	return b
}

// message finds the descriptor that the indexes mean, and the bytes after them. Where the two ways to
// count differ, Java's holds unless only the other's message fits the bytes.
func (s *schema) message(payload []byte) (protoreflect.MessageDescriptor, []byte, error) {
	path, payload, err := readIndexes(payload)
	if err != nil {
		return nil, nil, err
	}
	java, err := s.messageAt(path, s.inText)
	other, _ := s.messageAt(path, inDescriptor)
	if other == java && len(s.compiled.writtenInRecords.placeholders) > 0 {
		other, _ = s.messageAt(path, withoutEntries)
	}
	if other != nil && other != java && (java == nil || !s.fits(java, payload) && s.fits(other, payload)) {
		return other, payload, nil
	}
	return java, payload, err
}

// mayBeOther says whether a JavaScript producer could have meant another message, in a text with placeholders.
func (s *schema) mayBeOther(m protoreflect.MessageDescriptor, payload []byte) bool {
	path, fields, err := readIndexes(payload)
	if err != nil || len(s.compiled.writtenInRecords.placeholders) == 0 {
		return false
	}
	other, _ := s.messageAt(path, withoutEntries)
	return other != nil && other != m && s.fits(other, fields)
}

func readIndexes(payload []byte) (path []int64, rest []byte, err error) {
	next := func() int64 {
		v, n := protowire.ConsumeVarint(payload)
		if n < 0 {
			err = errors.New("the record ends in the indexes of its message")
			return 0
		}
		payload = payload[n:]
		return protowire.DecodeZigZag(v)
	}
	count := next()
	if count < 0 || count > maxDepth {
		return nil, nil, fmt.Errorf("the record has %d indexes of messages", count)
	}
	path = make([]int64, max(count, 1))
	for i := range count {
		path[i] = next()
	}
	return path, payload, err
}

func (s *schema) messageAt(path []int64, counted func(protoreflect.MessageDescriptors) []protoreflect.MessageDescriptor) (protoreflect.MessageDescriptor, error) {
	var found protoreflect.MessageDescriptor
	inside := recordsFile(s.file).Messages()
	for level, index := range path {
		all := counted(inside)
		if index < 0 || index >= int64(len(all)) || all[index].IsMapEntry() { // No record is a map's entry.
			return nil, fmt.Errorf("the record is of message %d at level %d, which its schema does not have", index, level)
		}
		found = all[index]
		inside = found.Messages()
	}
	return found, nil
}

// fits says whether a message knows each field of a payload.
func (s *schema) fits(m protoreflect.MessageDescriptor, payload []byte) bool {
	value := dynamicpb.NewMessage(m)
	return countFields(m, payload, 0) <= maxFields && unmarshal(payload, value, s.types) == nil && len(value.GetUnknown()) == 0
}
