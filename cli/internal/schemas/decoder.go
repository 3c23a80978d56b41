package schemas

import (
	"context"
	"fmt"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/registry"
)

// Decoder adds the decoded JSON to records.
type Decoder struct {
	// Registry is called when a record names a schema. If it is nil, only Messages decode.
	Registry func() (*Registry, error)
	// Messages decode their parts without a registry.
	Messages map[Part]*Message
	// Undecoded is told of each key or value that stays as it is, because its schema is unknown or does not fit.
	Undecoded func(r *recordjson.Record, part Part, why error)
}

// Decode fails only if the registry does. One bad record does not hide the records after it.
func (d *Decoder) Decode(ctx context.Context, r *recordjson.Record) error {
	for _, part := range []Part{Key, Value} {
		var err error
		switch data := part.Of(r); {
		case data.Bytes == nil:
		case d.Messages[part] != nil:
			if *data, err = d.Messages[part].decode(data.Bytes); err != nil {
				d.Undecoded(r, part, err)
			}
		case d.Registry != nil:
			if err = d.byRegistry(ctx, r, part); err != nil {
				return err
			}
		}
	}
	return nil
}

func (d *Decoder) byRegistry(ctx context.Context, r *recordjson.Record, part Part) error {
	data, header := part.Of(r), part.idHeader(r)
	id, payload, ok := decode.Split(data.Bytes, header)
	if !ok {
		return nil
	}
	id.Subject = part.Subject(r.Topic)
	source, err := d.Registry()
	if err != nil {
		return err
	}
	schema, err := source.ofRecord(ctx, id)
	if err == nil {
		data.Decoded, err = toJSON(schema.parsed, payload)
	} else if !isUnreadable(err) {
		return err
	}
	if err != nil {
		if part == Value || !part.MayBeLong(r) {
			d.Undecoded(r, part, fmt.Errorf("schema %s: %w", id, err))
		}
		return nil
	}
	data.Schema, data.Type = id.String(), decode.TypeName(schema.parsed, payload)
	return nil
}

// toJSON returns JSON that an Encoder turns into the same data again.
func toJSON(schema registry.Schema, payload []byte) ([]byte, error) {
	return decode.ReversibleJSON(schema, payload)
}
