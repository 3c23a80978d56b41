package schemas

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/sr"

	"github.com/gregor-broker/gregor/cli/internal/jsonfile"
	"github.com/gregor-broker/gregor/internal/textfile"
)

// ReadFile reads a schema. If typeName is empty, the file's extension or content decides.
func ReadFile(path, typeName string) (sr.Schema, error) {
	text, err := textfile.Bytes(path)
	s := sr.Schema{Schema: string(text)}
	switch {
	case err != nil:
		return s, err
	case strings.TrimSpace(s.Schema) == "": // a registry takes an empty schema to mean the latest version
		return s, fmt.Errorf("%s is empty", path)
	case !utf8.Valid(text):
		return s, fmt.Errorf("%s is not valid UTF-8; save the file in that encoding", path)
	case typeName == "":
		if typeName, err = typeOf(path, text); err != nil {
			return s, err
		}
	}
	var known bool
	if s.Type, known = typeNames[strings.ToLower(typeName)]; !known {
		return s, fmt.Errorf("name the type of %s with --type avro, --type protobuf or --type json", path)
	}
	return s, nil
}

var typeNames = map[string]sr.SchemaType{"avro": sr.TypeAvro, "avsc": sr.TypeAvro, "protobuf": sr.TypeProtobuf, "proto": sr.TypeProtobuf, "json": sr.TypeJSON}

// typeOf does not trust the extension .json, which Avro schemas have too. {"type":"string"} is valid in both languages.
func typeOf(path string, text []byte) (string, error) {
	var top map[string]any
	err := jsonfile.Decode(text, &top)
	_, invalid := errors.AsType[*json.SyntaxError](err)
	switch extension := strings.ToLower(filepath.Ext(path)); {
	case extension == ".avsc" || extension == ".avro" || extension == ".proto":
		return extension[1:], nil
	case extension == ".json" && invalid:
		return "", fmt.Errorf("%s: %w", path, err)
	case top["type"] == "record" || top["type"] == "enum":
		return "avro", nil
	case top["$schema"] != nil || top["properties"] != nil || top["type"] == "object":
		return "json", nil
	}
	return "", nil
}

var stringOrComment = regexp.MustCompile(`(?s)"(?:[^"\\]|\\.)*"|//[^\n]*|/\*.*?\*/`)

// invalidLine is the line at which a schema is not JSON, or 0. Avro's parser accepts comments, so they count as white space.
func invalidLine(s sr.Schema) int {
	if s.Type == sr.TypeProtobuf {
		return 0
	}
	text := stringOrComment.ReplaceAllStringFunc(s.Schema, func(match string) string {
		if match[0] == '"' || s.Type != sr.TypeAvro {
			return match
		}
		return " " + strings.Repeat("\n", strings.Count(match, "\n"))
	})
	return jsonfile.InvalidLine([]byte(text))
}
