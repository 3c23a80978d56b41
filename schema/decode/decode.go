// Package decode displays data that Kafka's serializers wrote with a schema of the registry.
//
// A record identifies its schema in one of two ways. Either the record's bytes begin with a zero
// and the schema's id, or a header holds a one and the schema's GUID. The remaining data is in the
// format of the schema.
package decode

import (
	"cmp"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"

	"github.com/gregor-broker/gregor/schema/registry"
)

// The headers that name the schemas of a record's key and value.
const (
	KeyHeader   = "__key_schema_id"
	ValueHeader = "__value_schema_id"
)

// MaxBytes is how large a key or value may be to be decoded. It bounds the memory that this takes,
// which is many times the size.
const MaxBytes = 1 << 20

// ErrLarge says that a key or value has more than MaxBytes.
var ErrLarge = errors.New("the record is too large to decode")

// ID is what a record calls its schema.
type ID struct {
	// Number is the id within a context. It counts if GUID is empty.
	Number int32
	// GUID is the schema's id in every registry, as 8-4-4-4-12 hexadecimal digits.
	GUID string
	// Subject is that of the record's topic, or empty. It tells in which context Number counts.
	Subject string
	// Listed is a subject that the topic's settings name, and that has Number. It tells the context instead, and grants no permission.
	Listed string
}

// Hint is the subject by which the registry chooses the context of the id.
func (id ID) Hint() string { return cmp.Or(id.Listed, id.Subject) }

func (id ID) String() string {
	if id.GUID != "" {
		return id.GUID
	}
	return fmt.Sprint(id.Number)
}

// The first byte of a record or header.
const (
	byNumber = 0
	byGUID   = 1
)

const (
	numberSize = 4
	guidSize   = 16
)

// LastHeader returns the value of a record's last header with a name, or nil. The last one counts, because a serializer appends its
// header to those that an application has passed on. parts returns a header's name and value.
func LastHeader[H any, N string | []byte](headers []H, name string, parts func(H) (N, []byte)) (last []byte) {
	for _, h := range headers {
		if key, value := parts(h); string(key) == name {
			last = value
		}
	}
	return last
}

// Split finds the schema's id and the payload in a key or value. Header is the value of the header
// that goes with it, or nil. If ok is false, no serializer of the registry wrote the record.
func Split(data, header []byte) (id ID, payload []byte, ok bool) {
	if id, rest, ok := cut(header); ok {
		// Indexes of messages stay with the id. They are put where they are without a header.
		return id, append(rest[:len(rest):len(rest)], data...), true
	}
	if len(data) == 0 || data[0] != byNumber {
		return ID{}, nil, false
	}
	return cut(data)
}

func cut(b []byte) (ID, []byte, bool) {
	switch {
	case len(b) > numberSize && b[0] == byNumber:
		n := binary.BigEndian.Uint32(b[1:])
		return ID{Number: int32(n)}, b[1+numberSize:], int32(n) > 0
	case len(b) > guidSize && b[0] == byGUID:
		x := hex.EncodeToString(b[1 : 1+guidSize])
		return ID{GUID: x[:8] + "-" + x[8:12] + "-" + x[12:16] + "-" + x[16:20] + "-" + x[20:]}, b[1+guidSize:], true
	}
	return ID{}, nil, false
}

// JSON decodes a key or value to JSON text. Find looks up a schema. If ok is false, the record says
// nothing of a schema, or of one that find does not know: then the bytes only look like it, as some
// numbers do, and are best shown as they are.
func JSON(data, header []byte, find func(ID) registry.Schema) (text []byte, id ID, ok bool, err error) {
	id, payload, ok := Split(data, header)
	if !ok {
		return nil, id, false, nil
	}
	schema := find(id)
	if schema == nil {
		return nil, id, false, nil
	}
	if len(data) > MaxBytes {
		return nil, id, true, ErrLarge
	}
	decoder, ok := schema.(registry.Decoder)
	if !ok {
		return nil, id, true, errors.New("records of this format cannot be decoded")
	}
	text, err = decoder.JSON(payload)
	return text, id, true, err
}

// ReversibleJSON returns JSON that the schema encodes as the same data again. It names the branches of Avro's unions.
func ReversibleJSON(schema registry.Schema, payload []byte) ([]byte, error) {
	if s, ok := schema.(interface{ UnambiguousJSON([]byte) ([]byte, error) }); ok {
		return s.UnambiguousJSON(payload)
	}
	return schema.(registry.Decoder).JSON(payload)
}

// TypeName names the type that a payload holds. It is empty unless the schema can have several types of records, whose JSON
// may look alike.
func TypeName(schema registry.Schema, payload []byte) string {
	switch s := schema.(type) {
	case registry.MessageSet:
		return s.MessageOf(payload)
	case registry.Union:
		return s.BranchOf(payload)
	}
	return ""
}

// Join puts a schema's id before a payload, as serializers do by default.
func Join(id int32, payload []byte) []byte {
	joined := append(make([]byte, 0, 1+numberSize+len(payload)), byNumber)
	return append(binary.BigEndian.AppendUint32(joined, uint32(id)), payload...)
}
