// Package jsonfile decodes JSON that people have written. Its errors name the line, and use the terms of JSON.
package jsonfile

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
)

// Decode is json.Unmarshal with errors such as "line 2: version must be a whole number, not a string".
func Decode(text []byte, into any) error {
	err := json.Unmarshal(text, into)
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("line %d: %w", lineBefore(text, syntax.Offset), err)
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		field := cmp.Or(strings.ToLower(wrong.Field), "the content")
		return fmt.Errorf("line %d: %s must be %s, not %s", lineBefore(text, wrong.Offset), field, expected(wrong), found(wrong))
	}
	return err
}

// InvalidLine returns the line of the first syntax error, or 0 for valid JSON.
func InvalidLine(text []byte) int {
	if syntax, ok := errors.AsType[*json.SyntaxError](json.Unmarshal(text, new(json.RawMessage))); ok {
		return lineBefore(text, syntax.Offset)
	}
	return 0
}

// lineBefore is the line of the last byte that the decoder has read.
func lineBefore(text []byte, offset int64) int {
	last := max(0, min(int(offset), len(text))-1)
	return 1 + bytes.Count(text[:last], []byte("\n"))
}

func expected(wrong *json.UnmarshalTypeError) string {
	switch wrong.Type.Kind() {
	case reflect.String:
		return "a string"
	case reflect.Bool:
		return "true or false"
	case reflect.Slice:
		return "an array"
	case reflect.Struct, reflect.Map:
		return "an object"
	case reflect.Int, reflect.Int32, reflect.Int64:
		if strings.HasPrefix(wrong.Value, "number ") {
			return fmt.Sprintf("a whole number of at most %d bits", wrong.Type.Bits())
		}
		return "a whole number"
	default:
		return "of another type"
	}
}

func found(wrong *json.UnmarshalTypeError) string {
	kinds := map[string]string{"string": "a string", "number": "a number", "bool": "a boolean", "array": "an array", "object": "an object"}
	return cmp.Or(kinds[wrong.Value], strings.TrimPrefix(wrong.Value, "number "))
}
