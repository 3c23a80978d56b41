package registry

// The names of the formats, as clients write them in "schemaType".
const (
	Avro     = "AVRO"
	Protobuf = "PROTOBUF"
	JSON     = "JSON"
)

// Format is a language in which schemas are written. One Format serves all
// goroutines concurrently, and keeps no state between calls.
//
// Schema texts are untrusted input. Parse limits the time, memory and nesting depth
// that a text may use, and rejects a text that exceeds the limits.
type Format interface {
	// Parse checks a schema together with those that it refers to. References that the
	// schema does not use are no error. The error is shown to the user as it is: it says
	// what is wrong and where, and needs no prefix.
	Parse(text string, references []Reference) (Schema, error)
}

// Reference is a schema that another one refers to.
type Reference struct {
	// Name is what the referring schema calls it: the full name of a type in Avro, the
	// path of an import in Protobuf, the URI of a $ref in JSON Schema.
	Name string
	// Source is shared between all who refer to the same schema. So a format that meets
	// a pointer again needs not parse again, and a deep web of references stays small.
	// Sources never refer to each other in a circle.
	Source *Source
}

// Source is the text of a registered schema, with what that refers to in turn.
type Source struct {
	Text       string
	References []Reference
}

// Schema is a parsed schema. It never changes, and all goroutines may use it at once.
type Schema interface {
	// Canonical is the text that the registry keeps and gives to clients. It leaves out
	// only what has no meaning in any client, such as spaces between tokens. Two texts
	// with the same canonical text are one schema with one id. Parsing it, with the
	// same references, gives a schema with the same canonical text again.
	Canonical() string
	// Normalized is the canonical text of a schema that means the same and has a form of
	// its own, whatever the order and spelling in which users wrote it. A client that
	// registers with normalize=true has it kept instead.
	Normalized() string
	// Incompatible lists why a reader with this schema cannot read what was written with
	// the writer's, each reason as a sentence for users that names the place. It is
	// empty if the reader can. The writer's schema is of the same format.
	Incompatible(writer Schema) []string
}

// Formatter is a Schema that also has other forms, which clients ask for with the query
// parameter "format", such as "serialized" in Protobuf.
type Formatter interface {
	Schema
	// InFormat returns the schema in that form; ok is false if the schema has no such form. The
	// response then has the canonical text.
	InFormat(format string) (text string, ok bool)
}

// Decoder is a Schema that can show what was written with it.
type Decoder interface {
	Schema
	// JSON gives a payload as JSON text. The payload is what follows the schema's id in a
	// record: in Protobuf it begins with the message's indexes. Payloads come from
	// strangers, like texts.
	JSON(payload []byte) ([]byte, error)
}

// Tolerant is a Schema that can be read although its language forbids it. Old registries took such
// schemas, and records were written with them.
type Tolerant interface {
	Schema
	// Flaw says why the schema is not taken as a new one, or is nil.
	Flaw() error
}

// Sent is a Schema that clients can send in one of the forms of a Formatter.
type Sent interface {
	Schema
	// SentFormat is the form that was parsed, "" for text.
	SentFormat() string
}

// Indexed is a Schema whose records name their type by its place in the text.
type Indexed interface {
	Schema
	// NormalizingShiftsIndexes says whether a type has another place in the normalized text.
	NormalizingShiftsIndexes() bool
}

// FieldLister is a Schema with named fields.
type FieldLister interface {
	Schema
	// TopLevelFields names the fields that are not inside other fields.
	TopLevelFields() []string
}
