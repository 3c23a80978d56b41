package rpc

import (
	"cmp"
	"encoding/json"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
)

// Layout says where a call's request and response stand in its messages. In every layout, a request begins with "name"
// and "timeoutMs", and an error is {"code":CODE,"text":TEXT}. Releases up to 0.4.0 ignore "timeoutMs", "code" and "text"
// in the layouts with "question". COMPAT(0.4)
type Layout struct {
	flat, nested, wrapped bool
	// errorField is the field of the result in which older releases write and read the text of an error.
	// notFoundField also has the text if the code is RESOURCE_NOT_FOUND.
	errorField, notFoundField string
}

// standard is {"args":REQUEST} and {"results":RESPONSE}.
var standard = Layout{}

// The layouts with which calls were released. A new call uses none of them.
var (
	// Flat has the fields of the request, which is a struct, beside "name". The response is the whole message.
	Flat = Layout{flat: true}
	// Question is {"question":REQUEST} and {"result":RESPONSE}. The handler must not fail, because an older caller
	// would take its error for ErrUnknownCall.
	Question = Layout{nested: true}
	// WrappedResult is Question with {"result":{"Value":RESPONSE}}, or {"result":{"Error":TEXT}}.
	WrappedResult = Layout{nested: true, wrapped: true, errorField: "Error"}
	// ErrorInResult is Question with {"result":{"error":TEXT}} for an error.
	ErrorInResult = Layout{nested: true, errorField: "error", notFoundField: "notFound"}
)

// olderTexts has the errors that callers tell apart, and that older releases send without a code. These texts are
// those of the released programs, so they stay as they are when a message is reworded.
var olderTexts = map[string]error{
	"the link has switched, or is gone": ErrObsolete,
}

// errorForOlderCallers returns the result in which older releases find an error.
func (l Layout) errorForOlderCallers(code int16, text string) json.RawMessage {
	if l.errorField == "" {
		return nil
	}
	text = cmp.Or(text, "the call failed") // an older caller would take an empty text for success
	fields := map[string]string{l.errorField: text}
	if code == kerr.ResourceNotFound.Code && l.notFoundField != "" {
		fields[l.notFoundField] = text
	}
	result, _ := json.Marshal(fields) // texts
	return result
}

// valueIn returns the response in the result of a message without a code, or the error that an older release put there.
func (l Layout) valueIn(result json.RawMessage) (json.RawMessage, error) {
	if l.errorField == "" || result == nil {
		return result, nil
	}
	var fields struct {
		Value           json.RawMessage
		Error, NotFound string
	}
	switch err := json.Unmarshal(result, &fields); {
	case err != nil:
		return nil, unreadable(err)
	case fields.NotFound != "":
		return nil, &codedError{kerr.ResourceNotFound, fields.NotFound}
	case fields.Error != "":
		return nil, &codedError{olderCode(fields.Error), fields.Error}
	case l.wrapped:
		return fields.Value, nil
	}
	return result, nil
}

// olderCode returns the code of an older release's error, or nil. Each line of the text is an error of its own.
func olderCode(text string) error {
	for known, code := range olderTexts {
		all := true
		for line := range strings.Lines(text) {
			all = all && strings.Contains(line, known)
		}
		if all {
			return code
		}
	}
	return nil
}
