package console

import (
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/schema/decode"
	"github.com/gregor-broker/gregor/schema/registry"
)

// decoded is what the registry's schema makes of a key or a value.
type decoded struct {
	// json is nil if there is no schema, or if the bytes do not fit it.
	json []byte
	// schema is the id that the record names, empty if the registry has no such schema.
	schema string
	// id, by and payload are set with json.
	id      decode.ID
	by      registry.Schema
	payload []byte
}

// decode reads a record's key and value if they were written with schemas.
func (v *visit) decode(r *record) {
	if v.site.o.Schemas != nil && r.Marker == "" && !metadata.IsInternal(r.Topic) {
		r.decodedKey, r.decodedValue = v.decoded(r, r.Key, decode.KeyHeader), v.decoded(r, r.Value, decode.ValueHeader)
	}
}

var subjectSuffixes = map[string]string{decode.KeyHeader: "-key", decode.ValueHeader: "-value"}

func (v *visit) decoded(r *record, data []byte, header string) decoded {
	if data == nil {
		return decoded{}
	}
	var named []byte
	for _, h := range r.Headers {
		if string(h.Key) == header {
			named = h.Value
		}
	}
	var d decoded
	text, id, ok, err := decode.JSON(data, named, func(id decode.ID) registry.Schema {
		d.id, d.id.Subject = id, r.Topic+subjectSuffixes[header]
		if may := v.site.o.Decodes; may != nil && !may(v.Context(), v.who, d.id) {
			return nil
		}
		d.by = v.site.o.Schemas.Schema(v.Context(), d.id)
		return d.by
	})
	switch {
	case !ok:
		return decoded{}
	case err != nil && header == decode.KeyHeader && named == nil && len(data) == 8:
		return decoded{} // a long from 2^24 on begins like the id of a schema
	case err != nil:
		v.notice("Records with the schema %s are not decoded: %s", id, err)
		return decoded{schema: id.String()}
	}
	d.json, d.schema = text, id.String()
	_, d.payload, _ = decode.Split(data, named)
	return d
}

func (d decoded) typeName() string { return decode.TypeName(d.by, d.payload) }

// show is read for bytes that may have a schema.
func (d decoded) show(data []byte, most int) content {
	if d.json != nil {
		c := read(d.json, "", most)
		c.Kind, c.Size = "schema "+d.schema, int64(len(data))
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
