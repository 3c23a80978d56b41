package schemas

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/registry"
)

// Encoder writes JSON as a serializer with one schema does.
type Encoder struct {
	// Name says which schema this is, for users.
	Name string
	// HasRules says that a serializer would also check, change or encrypt the data.
	HasRules bool

	schema  registry.Encoder
	message string
	// frame turns a payload into the bytes of a record.
	frame func(payload []byte) ([]byte, error)
}

// Encoder encodes with a version of a subject. Without a Protobuf message, each record may name its own, and the default
// is the first message of the schema.
func (r *Registry) Encoder(ctx context.Context, subject string, version int, message string) (*Encoder, error) {
	s, err := r.definition(ctx, subject, version)
	if err != nil {
		return nil, err
	}
	parsed, err := r.parse(ctx, s.Subject, s.Schema)
	if err != nil {
		return nil, err
	}
	if message != "" {
		set, ok := parsed.(registry.MessageSet)
		if !ok {
			return nil, fmt.Errorf("only Protobuf has messages, and %s is %s", subject, s.Type)
		}
		if message, err = chooseMessage(set.Messages(), message); err != nil {
			return nil, err
		}
	}
	return &Encoder{
		Name:     fmt.Sprintf("version %d of %s", s.Version, subject),
		HasRules: s.hasRules(),
		schema:   parsed.(registry.Encoder), message: message,
		frame: func(payload []byte) ([]byte, error) { return decode.Join(int32(s.ID), payload), nil },
	}, nil
}

// Encoder writes plain Protobuf, without the id of a schema.
func (m *Message) Encoder() *Encoder {
	return &Encoder{Name: "the message " + m.name, schema: m.schema, message: m.name, frame: m.schema.WithoutIndexes}
}

// Example is JSON with the schema's fields.
func (e *Encoder) Example() []byte { return e.schema.Example(e.message) }

// TakesArrays says that one value of the schema is a JSON array.
func (e *Encoder) TakesArrays() bool { return bytes.HasPrefix(e.Example(), []byte("[")) }

// Encode replaces the bytes of one part of a record. Null stays null, so a tombstone stays a tombstone.
func (e *Encoder) Encode(r *recordjson.Record, part Part) error {
	data := part.Of(r)
	if data.Decoded == nil {
		if data.Bytes == nil {
			return nil
		}
		if _, _, encoded := decode.Split(data.Bytes, part.idHeader(r)); encoded || !utf8.Valid(data.Bytes) {
			return errors.New("the data is encoded already, or is not UTF-8; export records with gregor consume --decode to encode them again")
		}
	}
	payload, err := e.payload(data)
	if err != nil {
		return fmt.Errorf("does not fit %s: %w%s", e.Name, err, e.messageHint(data, part))
	}
	part.dropIDHeader(r)
	data.Bytes, err = e.frame(payload)
	return err
}

// messageHint names the other Protobuf messages, if the first one was taken only by default.
func (e *Encoder) messageHint(data *recordjson.Data, part Part) string {
	set, ok := e.schema.(registry.MessageSet)
	if !ok || e.message+data.Type != "" || len(set.Messages()) < 2 {
		return ""
	}
	names := set.Messages()
	return fmt.Sprintf("\nThe default message is %s; --%s-message chooses one of %.300s", names[0], part, strings.Join(names[1:], ", "))
}

// namesBranch says whether JSON is an object whose only member is a branch of a union.
func namesBranch(text []byte, branch string) bool {
	var members map[string]json.RawMessage
	return json.Unmarshal(text, &members) == nil && len(members) == 1 && members[branch] != nil
}

func (e *Encoder) payload(data *recordjson.Data) ([]byte, error) {
	text, message := data.Decoded, cmp.Or(e.message, data.Type)
	if text == nil {
		text = data.Bytes
	}
	if union, ok := e.schema.(registry.Union); ok && data.Type != "" && !namesBranch(text, data.Type) { // as in the console's downloads of 0.8.0
		named := fmt.Appendf(nil, "{%s:%s}", registry.AppendText(nil, data.Type), text)
		if payload, err := e.schema.Payload(named, ""); err == nil && union.BranchOf(payload) == data.Type {
			return payload, nil
		}
	}
	payload, err := e.schema.Payload(text, message)
	if err != nil && data.Decoded == nil { // keys are often strings, which users type without quotes
		quoted, _ := json.Marshal(string(text))
		if payload, err := e.schema.Payload(quoted, message); err == nil {
			return payload, nil
		}
	}
	return payload, err
}
