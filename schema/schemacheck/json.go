package schemacheck

import (
	"bytes"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// lenientJSON allows what common parsers read: repeated names, and an escaped half of a surrogate pair.
var lenientJSON = []jsontext.Options{jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true)}

// WellFormedJSON checks only the syntax of a payload. It returns nil or an *Invalid. Its work is linear, so it also runs
// when the budget is exhausted.
func WellFormedJSON(payload []byte, budget *Budget) error {
	const costPerByte = 3
	budget.Spend(costPerByte * len(payload))
	switch {
	case bytes.HasPrefix(payload, []byte{0}):
		return &Invalid{Problem: "is not JSON, and seems to begin with a schema id"}
	case bytes.HasPrefix(payload, []byte("\ufeff")):
		return &Invalid{Problem: "is not JSON, because it begins with a byte order mark"}
	case !utf8.Valid(payload):
		return &Invalid{Problem: "is not JSON in UTF-8"}
	case !jsontext.Value(payload).IsValid(lenientJSON...):
		return &Invalid{Problem: "is not JSON"}
	}
	return nil
}
