package schemas

import (
	"context"
	"fmt"
	"net/http"

	"github.com/gregor-broker/gregor/internal/recordjson"
	"github.com/gregor-broker/gregor/web/registry"
	"github.com/gregor-broker/gregor/web/registry/avro"
	"github.com/gregor-broker/gregor/web/registry/decode"
)

// Part is the key or the value of a record.
type Part string

// The parts of a record.
const (
	Key   Part = "key"
	Value Part = "value"
)

// Of returns this part of a record.
func (p Part) Of(r *recordjson.Record) *recordjson.Data {
	if p == Key {
		return &r.Key
	}
	return &r.Value
}

// Subject is the subject that serializers use by default.
func (p Part) Subject(topic string) string { return topic + "-" + string(p) }

func (p Part) header() string {
	if p == Key {
		return decode.KeyHeader
	}
	return decode.ValueHeader
}

// idHeader is the value of the header that names this part's schema, or nil.
func (p Part) idHeader(r *recordjson.Record) (value []byte) {
	for _, h := range r.Headers {
		if h.Key == p.header() {
			value = h.Value
		}
	}
	return value
}

// maxCached limits the lookups that a Decoder remembers. Binary data can look like any number of ids.
const maxCached = 1000

// Decoder adds the decoded JSON to records.
type Decoder struct {
	// Registry is called when a record names a schema. If it is nil, only Messages decode.
	Registry func() (*Registry, error)
	// Messages decode their parts without a registry.
	Messages map[Part]*Message
	// Undecoded is told of each key or value that stays as it is, because its schema is unknown or does not fit.
	Undecoded func(r *recordjson.Record, part Part, why error)

	cache map[decode.ID]lookup
}

type lookup struct {
	schema registry.Schema
	err    error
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
	schema, err := d.find(ctx, id)
	if err == nil {
		data.Decoded, err = toJSON(schema, payload)
	} else if !IsNotFound(err) && !hasStatus(err, http.StatusForbidden) {
		return err
	}
	if err != nil {
		if mayBeLong := part == Key && header == nil && len(data.Bytes) == 8; !mayBeLong { // a long from 2^24 on begins like an id
			d.Undecoded(r, part, fmt.Errorf("schema %s: %w", id, err))
		}
		return nil
	}
	data.Schema, data.Type = id.String(), decode.TypeName(schema, payload)
	return nil
}

// toJSON returns JSON that an Encoder turns into the same data again.
func toJSON(schema registry.Schema, payload []byte) ([]byte, error) {
	if s, ok := schema.(*avro.Schema); ok {
		return s.UnambiguousJSON(payload)
	}
	return schema.(registry.Decoder).JSON(payload)
}

func (d *Decoder) find(ctx context.Context, id decode.ID) (registry.Schema, error) {
	if found, ok := d.cache[id]; ok {
		return found.schema, found.err
	}
	r, err := d.Registry()
	if err != nil {
		return nil, err
	}
	if d.cache == nil || len(d.cache) >= maxCached {
		d.cache = map[decode.ID]lookup{}
	}
	schema, err := r.ofRecord(ctx, id)
	d.cache[id] = lookup{schema, err}
	return schema, err
}
