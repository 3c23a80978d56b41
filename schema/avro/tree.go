package avro

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/schema/internal/jsontree"
	"github.com/gregor-broker/gregor/schema/registry"
)

// deepest is how deep a schema may be nested: no person writes one, and each level costs
// a little of every step after this.
const deepest = 500

var errDeep = fmt.Errorf("the schema is nested more than %d levels deep", deepest)

// parseJSON reads one value and nothing behind it.
func parseJSON(source string) (*jsontree.Value, error) {
	d := json.NewDecoder(bytes.NewReader(withoutComments(text.TrimMark(source))))
	v, err := jsontree.Read(d, func(depth int) (json.Token, error) {
		if depth > deepest {
			return nil, errDeep
		}
		return d.Token()
	})
	if err != nil {
		if errors.Is(err, io.EOF) {
			err = io.ErrUnexpectedEOF
		}
		return nil, fmt.Errorf("the schema is no JSON: %w", err)
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("the schema is no JSON: something follows its end")
	}
	return v, nil
}

// withoutComments puts a space for each comment, which Java's Avro allows in a schema.
func withoutComments(text string) []byte {
	out := make([]byte, 0, len(text))
	for quoted := false; text != ""; {
		switch {
		case quoted && text[0] == '\\' && len(text) > 1:
			out, text = append(out, text[:2]...), text[2:]
		case !quoted && strings.HasPrefix(text, "//"):
			end := strings.IndexAny(text, "\r\n")
			if end < 0 {
				return out
			}
			text = text[end:]
		case !quoted && strings.HasPrefix(text, "/*"):
			_, rest, closed := strings.Cut(text[2:], "*/")
			if !closed {
				return append(out, text...)
			}
			out, text = append(out, ' '), rest
		default:
			quoted = quoted != (text[0] == '"')
			out, text = append(out, text[0]), text[1:]
		}
	}
	return out
}

// appendJSON writes a value as it is, without spaces.
func appendJSON(b []byte, v *jsontree.Value) []byte { return v.Append(b, registry.AppendText) }
