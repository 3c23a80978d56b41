package schemas

import (
	"encoding/hex"
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/admin/recordjson"
	"github.com/gregor-broker/gregor/schema/decode"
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

// MayBeLong says that Kafka's LongSerializer may have written this part. A long from 2^24 on begins like a schema id.
func (p Part) MayBeLong(r *recordjson.Record) bool {
	data := p.Of(r).Bytes
	return len(data) == 8 && data[0] == 0 && p.idHeader(r) == nil
}

func (p Part) header() string {
	if p == Key {
		return decode.KeyHeader
	}
	return decode.ValueHeader
}

// idHeader is the value of the header that names this part's schema, or nil.
func (p Part) idHeader(r *recordjson.Record) []byte {
	return decode.LastHeader(r.Headers, p.header(), func(h recordjson.Header) (string, []byte) { return h.Key, h.Value })
}

// IDHeaders has a copy of the header that names this part's schema, if there is one.
func (p Part) IDHeaders(r *recordjson.Record) []recordjson.Header {
	if value := p.idHeader(r); value != nil {
		return []recordjson.Header{{Key: p.header(), Value: slices.Clone(value)}}
	}
	return nil
}

// dropIDHeader is for a part that gets an id before its payload, because deserializers would prefer the header.
func (p Part) dropIDHeader(r *recordjson.Record) {
	r.Headers = slices.DeleteFunc(r.Headers, func(h recordjson.Header) bool { return h.Key == p.header() })
}

// setID writes a GUID into the header, and a number before the payload, as serializers do. For a GUID, the part's bytes must
// be the end of the payload. The rest of the payload, which are Protobuf's indexes, goes into the header.
func (p Part) setID(r *recordjson.Record, id decode.ID, payload []byte) {
	data := p.Of(r)
	if id.GUID == "" {
		p.dropIDHeader(r)
		data.Bytes = decode.Join(id.Number, payload)
		return
	}
	const byGUID = 1
	value := slices.Concat([]byte{byGUID}, guidBytes(id.GUID), payload[:len(payload)-len(data.Bytes)])
	if p.idHeader(r) == nil {
		r.Headers = append(r.Headers, recordjson.Header{Key: p.header()})
	}
	for i, h := range r.Headers {
		if h.Key == p.header() {
			r.Headers[i].Value = value
		}
	}
}

// guidBytes is nil for text that is no GUID.
func guidBytes(text string) []byte {
	if b, err := hex.DecodeString(strings.ReplaceAll(text, "-", "")); err == nil && len(b) == 16 {
		return b
	}
	return nil
}

// parseID reads the field keySchema or valueSchema of an export, which may also name a .proto file.
func parseID(text string) (decode.ID, bool) {
	if guidBytes(text) != nil {
		return decode.ID{GUID: text}, true
	}
	number, err := strconv.ParseInt(text, 10, 32)
	return decode.ID{Number: int32(number)}, err == nil && number > 0
}
