package registry

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strconv"
	"unicode/utf8"
)

// Record is one of the topic _schemas. A nil Value deletes what has the Key.
type Record struct {
	Key, Value []byte
}

// The types of keys that this package understands. Others stay in the topic untouched.
const (
	keySchema  = "SCHEMA"
	keyConfig  = "CONFIG"
	keyMode    = "MODE"
	keyDelete  = "DELETE_SUBJECT"
	keyClear   = "CLEAR_SUBJECT"
	keyContext = "CONTEXT"
	keyNoop    = "NOOP"
	// Confluent's registry keeps encryption keys in another topic.
	keyKEK = "KEK"
	keyDEK = "DEK"
)

// key is what the key of a record says.
type key struct {
	Type    string `json:"keytype"`
	Tenant  string `json:"tenant"`
	Context string `json:"context"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// bytes writes a key as Confluent's registry does, to the byte: compaction keeps the last
// record of each key, and two ways to write one would be two keys.
func (k key) bytes() []byte {
	b := append(make([]byte, 0, 64+len(k.Subject)), `{"keytype":`...)
	b = AppendText(b, k.Type)
	magic := 0
	switch k.Type {
	case keyContext:
		b = AppendText(append(b, `,"tenant":`...), k.Tenant)
		b = AppendText(append(b, `,"context":`...), k.Context)
	default:
		if k.Subject != "" {
			b = AppendText(append(b, `,"subject":`...), k.Subject)
		}
	}
	if k.Type == keySchema {
		b = strconv.AppendInt(append(b, `,"version":`...), int64(k.Version), 10)
		magic = 1
	}
	b = strconv.AppendInt(append(b, `,"magic":`...), int64(magic), 10)
	return append(b, '}')
}

// AppendText writes a text in quotes. It escapes what it has to, and unlike encoding/json
// nothing else.
func AppendText(b []byte, text string) []byte {
	const short = "\b\t\n\f\r"
	b = append(b, '"')
	for _, r := range text {
		switch {
		case r == '"' || r == '\\':
			b = append(b, '\\', byte(r))
		case r >= ' ':
			b = utf8.AppendRune(b, r)
		default:
			b = appendControl(b, r, short)
		}
	}
	return append(b, '"')
}

func appendControl(b []byte, r rune, short string) []byte {
	for i, s := range short {
		if r == s {
			return append(b, '\\', "btnfr"[i])
		}
	}
	return fmt.Appendf(b, `\u%04X`, r)
}

// parseKey reads a key. ok is false for one that is not of this topic's form.
func parseKey(text []byte) (k key, ok bool) {
	if err := json.Unmarshal(text, &k); err != nil {
		return key{}, false
	}
	k.Subject = cleanSubject(k.Subject)
	return k, k.Type != ""
}

// schemaValue is the value of a SCHEMA record.
type schemaValue struct {
	Subject    string    `json:"subject"`
	Version    int32     `json:"version"`
	ID         int32     `json:"id"`
	MD5        string    `json:"md5,omitempty"`
	Type       string    `json:"schemaType,omitempty"` // none is Avro
	References []Ref     `json:"references,omitempty"`
	Metadata   *Metadata `json:"metadata,omitempty"`
	RuleSet    *RuleSet  `json:"ruleSet,omitempty"`
	Schema     string    `json:"schema"`
	Deleted    bool      `json:"deleted"`
	Time       int64     `json:"ts,omitempty"`
}

func schemaRecord(v *Version) Record {
	value := schemaValue{
		Subject: v.Subject, Version: v.Number, ID: v.ID, MD5: v.sum, References: v.References, Metadata: v.Metadata, RuleSet: v.RuleSet,
		Schema: v.Text, Deleted: v.Deleted, Time: v.Time,
	}
	if v.Type != Avro {
		value.Type = v.Type
	}
	return Record{key{Type: keySchema, Subject: v.Subject, Version: v.Number}.bytes(), encode(value)}
}

// subjectValue is the value of a DELETE_SUBJECT record, and the part of others that names
// what they are about.
type subjectValue struct {
	Subject string `json:"subject,omitempty"`
	Version int32  `json:"version,omitempty"`
}

// contextValue is the value of a CONTEXT record.
type contextValue struct {
	Tenant  string `json:"tenant"`
	Context string `json:"context"`
}

const defaultTenant = "default"

func contextRecord(context string) Record {
	return Record{key{Type: keyContext, Tenant: defaultTenant, Context: context}.bytes(), encode(contextValue{defaultTenant, context})}
}

// encode writes values. They are structs of texts and numbers, which JSON can always say.
func encode(v any) []byte {
	var b bytes.Buffer
	e := json.NewEncoder(&b)
	e.SetEscapeHTML(false) // schemas are full of what that would make longer
	if err := e.Encode(v); err != nil {
		panic(fmt.Sprintf("registry: %T: %v", v, err))
	}
	return bytes.TrimSuffix(b.Bytes(), []byte{'\n'})
}
