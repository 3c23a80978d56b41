package jsonschema

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/gregor-broker/gregor/schema/registry"
)

var _ registry.Decoder = (*schema)(nil)

// JSON shows a record, which is JSON already. It is not held against the schema: who looks at a
// record wants to see it, above all if it is wrong.
func (s *schema) JSON(payload []byte) ([]byte, error) {
	var b bytes.Buffer
	if json.Compact(&b, payload) != nil {
		return nil, errors.New("the record is not JSON")
	}
	return b.Bytes(), nil
}
