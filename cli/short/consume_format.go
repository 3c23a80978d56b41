package short

import (
	"encoding/json"
	"fmt"
	"strings"
	"text/template"
	"time"

	"github.com/gregor-broker/gregor/admin/recordjson"
)

const formatHelp = `a Go template for each record's line, with .Topic, .Partition, .Offset, .Time, .Key, .Value, .Header "NAME" and .Field "PATH"`

func parseFormat(typed string) (*template.Template, error) {
	if !strings.Contains(typed, "{{") { // such as kcat's %s
		return nil, fmt.Errorf("--format %q prints nothing of a record; it is %s, as in '{{.Offset}} {{.Value}}'", typed, formatHelp)
	}
	return template.New("--format").Parse(strings.ReplaceAll(typed, `\t`, "\t") + "\n")
}

// formatted is what a template sees of a record. A key or a value is decoded if the command decodes.
type formatted struct{ record *recordjson.Record }

func (f formatted) Topic() string    { return f.record.Topic }
func (f formatted) Partition() int32 { return f.record.Partition }
func (f formatted) Offset() int64    { return f.record.Offset }
func (f formatted) Time() recordTime { return recordTime{f.record.Time.UTC()} }
func (f formatted) Key() string      { return string(shown(f.record.Key)) }
func (f formatted) Value() string    { return string(shown(f.record.Value)) }

// Header is the last value with that name, as in Kafka's clients.
func (f formatted) Header(name string) (value string) {
	for _, h := range f.record.Headers {
		if h.Key == name {
			value = string(h.Value)
		}
	}
	return value
}

// Field is empty unless the value is JSON with that field. A path such as customer.name leads into nested objects.
func (f formatted) Field(path string) string {
	return fieldText(rawField(shown(f.record.Value), path))
}

// rawField returns nil unless the value is JSON with that field.
func rawField(value json.RawMessage, path string) json.RawMessage {
	for name := range strings.SplitSeq(path, ".") {
		var fields map[string]json.RawMessage
		if json.Unmarshal(value, &fields) != nil {
			return nil
		}
		value = fields[name]
	}
	return value
}

// fieldText returns a string without its quotes, and any other value as it is written, so that numbers keep their digits.
func fieldText(field json.RawMessage) (text string) {
	if len(field) == 0 || field[0] != '"' || json.Unmarshal(field, &text) != nil {
		return string(field)
	}
	return text
}

// recordTime prints as in -o json, and keeps the methods of a time, such as UnixMilli.
type recordTime struct{ time.Time }

func (t recordTime) String() string { return t.Format("2006-01-02T15:04:05.000Z07:00") }
