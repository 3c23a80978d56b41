package console

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/admin/records"
	"github.com/gregor-broker/gregor/internal/text"
)

// match says whether a record is one that somebody looks for. It reuses its buffers, so it belongs to one goroutine.
type match func(*record) bool

// What a search may look at.
const (
	inValue  = "value"
	inKey    = "key"
	inJSON   = "json"
	inHeader = "header"
)

// newMatch reads what somebody typed; nil matches everything. remark gets the signs that the search does not mean what it says.
func newMatch(in, typed string, remark func(string)) (match, error) {
	switch {
	case strings.TrimSpace(typed) == "":
		return nil, nil
	case in == inKey:
		return matchKey(typed), nil
	case in == inHeader:
		return matchHeader(typed), nil
	case in == inJSON:
		all, err := parseConditions(typed)
		if err != nil {
			return nil, err
		}
		return all.match(remark), nil
	}
	return matchValue(typed), nil
}

func matchValue(typed string) match {
	if strings.TrimSpace(typed) == "" {
		return nil
	}
	has, wantsNull := showing(typed), strings.TrimSpace(typed) == nullText
	return func(r *record) bool { return has(r.value()) || wantsNull && r.Value == nil }
}

// nullText is what the console prints for a missing key or value.
const nullText = "null"

// matchKey finds the keys that gregor consume --key finds, and a key as the console prints it: as JSON, as a number, as hex or as null.
func matchKey(typed string) match {
	want, trimmed := []byte(typed), strings.TrimSpace(typed)
	asNumber := trimmed
	if n, err := text.ParseNumber(typed, 64); err == nil {
		asNumber = strconv.FormatInt(n, 10)
	}
	asBytes, notHex := parseHex(typed)
	asPrinted := oneLine(want)
	wanted := records.NewKeySet()
	wanted.Add(0, want)
	return func(r *record) bool {
		if r.Key == nil {
			return trimmed == nullText
		}
		if wanted.MatchBytes(r.Key) != nil || wanted.MatchDecoded(r.decodedKey.json) != nil {
			return true
		}
		if string(r.Key) == trimmed || notHex == nil && bytes.Equal(r.Key, asBytes) && !readable(r.Key) {
			return true
		}
		n, isNumber := binaryNumber(r.Key)
		return isNumber && n == asNumber || looksLikeJSON(asPrinted) && bytes.Equal(oneLine(r.Key), asPrinted)
	}
}

// oneLine is JSON without the blanks that the console adds or removes when it prints it, or nil for anything else.
func oneLine(b []byte) []byte {
	line, _ := json.Marshal(json.RawMessage(b))
	return line
}

// headerSeparators are between a header's name and its value: in a form, in Live, and in a row that is copied from a record's page.
var headerSeparators = []string{"=", ":", ": ", "\t"}

// matchHeader looks for a header by its name, or by its name and a text in its value. A name may have a separator too.
func matchHeader(typed string) match {
	byName := map[string]func([]byte) bool{strings.TrimSpace(typed): func([]byte) bool { return true }}
	for _, separator := range headerSeparators {
		if name, value, ok := strings.Cut(typed, separator); ok {
			byName[strings.TrimSpace(name)] = showing(strings.TrimSpace(value))
		}
	}
	return func(r *record) bool {
		for _, h := range r.Headers {
			if has := byName[string(h.Key)]; has != nil && has(h.Value) {
				return true
			}
		}
		return false
	}
}
