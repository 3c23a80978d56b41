package schemas

import (
	"context"
	"errors"
	"fmt"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/registry"
)

// ErrForeignID says that a record has the schema id of another registry.
var ErrForeignID = errors.New("the schema id is from another registry")

// CheckID fails if a part was exported with its decoded JSON, and a consumer of subject would read something else from its bytes.
func (r *Registry) CheckID(ctx context.Context, record *recordjson.Record, part Part, subject string) error {
	data := part.Of(record)
	if data.Decoded == nil {
		return nil
	}
	id, payload, ok := decode.Split(data.Bytes, part.idHeader(record))
	if !ok || data.Schema != id.String() {
		return nil
	}
	id.Subject = subject
	switch schema, err := r.ofRecord(ctx, id); {
	case IsNotFound(err):
		return fmt.Errorf("%w: %s has no schema %s", ErrForeignID, r.host, id)
	case err != nil:
		return fmt.Errorf("check schema %s: %w", id, err)
	case !decodesTo(schema.parsed, payload, data):
		return fmt.Errorf("%w: at %s, schema %s does not give %.200s", ErrForeignID, r.host, id, data.Decoded)
	}
	return nil
}

// decodesTo says whether a schema reads a payload as an export shows it.
func decodesTo(schema registry.Schema, payload []byte, exported *recordjson.Data) bool {
	if exported.Type != "" && exported.Type != decode.TypeName(schema, payload) {
		return false
	}
	if json, err := toJSON(schema, payload); err == nil && recordjson.SameJSON(json, exported.Decoded) {
		return true
	}
	asInConsole, err := schema.(registry.Decoder).JSON(payload)
	return err == nil && recordjson.SameJSON(asInConsole, exported.Decoded)
}
