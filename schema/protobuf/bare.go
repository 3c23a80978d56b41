package protobuf

// Producers without a registry write a message's fields and nothing else. These methods convert between that form and a
// payload, for the commands that read .proto files.

// WithIndexes makes a payload of the fields of a message.
func (s *schema) WithIndexes(message string, fields []byte) ([]byte, error) {
	descriptor, err := s.messageNamed(message)
	if err != nil {
		return nil, err
	}
	return append(s.indexesOf(descriptor), fields...), nil
}

// WithoutIndexes returns the fields of the message in a payload.
func (*schema) WithoutIndexes(payload []byte) ([]byte, error) {
	_, fields, err := readIndexes(payload)
	return fields, err
}
