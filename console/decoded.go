package console

import (
	"cmp"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/registry"
)

// decoded is what the registry's schema makes of a key or a value.
type decoded struct {
	// json is nil if there is no schema, or if the bytes do not fit it.
	json []byte
	// schema is the id that the record names, empty if the registry has no such schema.
	schema string
	// id, by and payload are set if a schema has made json. The coordinators' records need none.
	id      decode.ID
	by      registry.Schema
	payload []byte
}

// decode reads a record's key and value if they were written with schemas, or by a coordinator.
func (v *visit) decode(r *record) {
	switch {
	case r.Marker != "":
	case metadata.IsInternal(r.Topic):
		if key, value, ok := internalRecord(r.Topic, r.Key, r.Value); ok {
			if r.decodedKey.json = []byte(key); r.Value != nil {
				r.decodedValue.json = []byte(value)
			}
		}
	case v.site.o.Schemas != nil:
		v.decodePart(r, keyPart, r.Key, &r.decodedKey)
		v.decodePart(r, valuePart, r.Value, &r.decodedValue)
	}
}

// schemaHeader is the value of the last header that names a part's schema, or nil.
func (r *record) schemaHeader(of part) []byte {
	return decode.LastHeader(r.Headers, of.header, func(h protocol.RecordHeader) ([]byte, []byte) { return h.Key, h.Value })
}

// beginsLikeID says that the key or the value may name a schema.
func (r *record) beginsLikeID() bool {
	_, _, inKey := decode.Split(r.Key, r.schemaHeader(keyPart))
	_, _, inValue := decode.Split(r.Value, r.schemaHeader(valuePart))
	return inKey || inValue
}

// decodePart leaves d as it is unless the data names a schema that the registry has.
func (v *visit) decodePart(r *record, of part, data []byte, d *decoded) {
	named := r.schemaHeader(of)
	id, payload, ok := decode.Split(data, named)
	if !ok || data == nil {
		return
	}
	var misfit error
	for _, id := range v.meanings(r.Topic, of, id) {
		if may := v.site.o.Decodes; may != nil && !may(v.Context(), v.who, id) {
			continue
		}
		schema := v.site.o.Schemas.Schema(v.Context(), id)
		text, _, known, err := decode.JSON(data, named, func(decode.ID) registry.Schema { return schema })
		if known && err == nil {
			*d = decoded{json: text, schema: id.String(), id: id, by: schema, payload: payload}
			return
		}
		misfit = cmp.Or(misfit, err)
	}
	// A long from 2^24 on begins like the id of a schema.
	if isLong := of == keyPart && named == nil && len(data) == 8; misfit != nil && !isLong {
		v.notice("Records with the schema %s are not decoded: %s", id, misfit)
		d.schema = id.String()
	}
}

func (d decoded) typeName() string { return decode.TypeName(d.by, d.payload) }

// show is read for bytes that may have a schema.
func (d decoded) show(data []byte, most int) content {
	if d.json != nil {
		c := read(d.json, "", most)
		if c.Size = int64(len(data)); d.by != nil {
			c.Kind = "schema " + d.schema
		}
		if name := d.typeName(); name != "" {
			c.Kind += ", " + name
		}
		return c
	}
	c := read(data, "", most)
	if d.schema != "" {
		c.Kind += ", not as schema " + d.schema + " says"
	}
	return c
}
