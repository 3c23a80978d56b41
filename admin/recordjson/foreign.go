package recordjson

import (
	"bytes"
	"errors"
	"slices"
	"unicode/utf8"

	"github.com/go-json-experiment/json/jsontext"
)

// exporter is the program that has written a record, as far as the record's fields tell.
type exporter int

const (
	byGregor exporter = iota
	// byKcat is kcat -J. It writes binary data into strings as it is, after the fields that only kcat has.
	byKcat
	// byRpk is rpk topic consume. It writes the escape \ufffd for each byte that is not UTF-8, and leaves a null value out.
	byRpk
)

// foreignField reads a field of kcat or rpk.
func (r *Reader) foreignField(name []byte, record *Record, value *dataFields) (err error) {
	switch string(name) {
	case "tstype", "broker":
		r.exporter = byKcat
		return r.decoder.SkipValue()
	case "payload":
		r.exporter = byKcat // a filter may have dropped the other fields
		return r.content(value)
	case "ts":
		return r.setTime(record)
	case "timestamp":
		r.exporter = byRpk
		return r.setTime(record)
	}
	return errUnknownField
}

// flatHeader reads a header of kcat, whose list has keys and values in turns.
func (r *Reader) flatHeader() (Header, error) {
	var key, value dataFields
	if err := r.content(&key); err != nil {
		return Header{}, err
	}
	if r.decoder.PeekKind() == ']' {
		return Header{}, errors.New("the header has no value")
	}
	err := r.content(&value)
	return Header{Key: string(key.content), Value: value.content}, err
}

// checkForeign reports what the export of another program has lost.
func (r *Reader) checkForeign(record *Record, key, value *dataFields) error {
	if r.exporter == byRpk && r.hasEscapedReplacement {
		return errors.New(`rpk has replaced binary data with \ufffd; export the records with gregor consume -o json`)
	}
	isReplaced := func(data []byte) bool { return bytes.Contains(data, []byte("\ufffd")) && utf8.Valid(data) }
	record.MayBeReplaced = isReplaced(key.content) || isReplaced(value.content) ||
		slices.ContainsFunc(record.Headers, func(h Header) bool { return isReplaced(h.Value) })
	if r.exporter == byRpk && !value.present && value.binary == nil && record.Topic != "" && record.Offset >= 0 {
		record.LacksValue, value.present = true, true
	}
	return nil
}

// readValue reads the next value. The decoder accepts invalid UTF-8 for the sake of kcat, so this function rejects it elsewhere.
func (r *Reader) readValue() (jsontext.Value, error) {
	value, err := r.decoder.ReadValue()
	if err != nil || r.exporter == byKcat && value.Kind() == '"' {
		return value, err
	}
	hasEscapes := bytes.Contains(value, []byte(`\u`))
	if !utf8.Valid(value) || hasEscapes && !value.IsValid() {
		return nil, errors.New("invalid JSON: invalid UTF-8, or half of a surrogate pair")
	}
	if hasEscapes && bytes.Contains(value, []byte(`\ufffd`)) {
		withoutBackslashes := bytes.ReplaceAll(value, []byte(`\\`), nil)
		r.hasEscapedReplacement = r.hasEscapedReplacement || bytes.Contains(withoutBackslashes, []byte(`\ufffd`))
	}
	return value, nil
}

// unquoteBinary is unquote for a string with bytes that are not UTF-8, which the library would replace.
func unquoteBinary(value jsontext.Value) (text []byte) {
	ascii := []byte{'"'}
	for _, c := range value[1 : len(value)-1] {
		if c < utf8.RuneSelf {
			ascii = append(ascii, c)
			continue
		}
		text, _ = jsontext.AppendUnquote(text, append(ascii, '"')) // the decoder has checked the escapes
		text, ascii = append(text, c), ascii[:1]
	}
	text, _ = jsontext.AppendUnquote(text, append(ascii, '"'))
	return text
}
