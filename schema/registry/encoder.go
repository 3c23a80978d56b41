package registry

// Encoder is a Schema that can write a key or value as a serializer does.
//
// A message is the full name of one of a MessageSet's messages. Empty means the first. Other schemas
// ignore it.
type Encoder interface {
	Decoder
	// Payload turns JSON into the bytes that follow the schema's id in a record. It takes what
	// Decoder.JSON shows. An error names the place that does not fit the schema.
	Payload(text []byte, message string) ([]byte, error)
	// Example is JSON with the schema's fields, for a user to fill in.
	Example(message string) []byte
}

// MessageSet is a Schema that defines several types of records, as a file of Protobuf does.
type MessageSet interface {
	Schema
	// Messages lists the full names, in the order of the schema.
	Messages() []string
	// MessageOf names the message that a payload holds. It is empty if the schema has no such message.
	MessageOf(payload []byte) string
}

// Union is a Schema whose records can be of several types, which Decoder.JSON does not name.
type Union interface {
	Schema
	// BranchOf names the type that a payload holds. It is empty if the schema is of one type only.
	BranchOf(payload []byte) string
}
