package rpc

import (
	"bytes"
	"encoding/json"
)

// Layout says where a call's request and response stand in its messages. In every layout, a request begins with "name"
// and "timeoutMs", and an error is {"code":CODE,"text":TEXT}.
type Layout struct{ flat, nested, wrapped bool }

// standard is {"args":REQUEST} and {"results":RESPONSE}.
var standard = Layout{}

// The layouts with which calls were released. A new call uses none of them, and they end in three steps:
//
//  1. A node of release 0.9 reads only a call's own layout, so Ask sends that one. COMPAT(0.9)
//  2. The next release sends the standard layout. It still responds in the others, because release 0.10 sends them. COMPAT(0.10)
//  3. The release after that deletes them, with DefineAs and the lines about layouts in release/promise/calls.txt.
var (
	// Flat has the fields of the request, which is a struct, beside "name". The response is the whole message.
	// The first field must not be omitempty.
	Flat = Layout{flat: true}
	// Question is {"question":REQUEST} and {"result":RESPONSE}.
	Question = Layout{nested: true}
	// WrappedResult is Question with {"result":{"Value":RESPONSE}}.
	WrappedResult = Layout{nested: true, wrapped: true}
)

// usedBy returns the layout of a request for a call that was released with l: either l or the standard layout. The response
// takes the same layout. opening is the result of openingOf for the call's request. COMPAT(0.10)
func (l Layout) usedBy(m *request, opening []byte) Layout {
	// A flat request may have a field "args" of its own. The value of that field never begins as the whole request does.
	if l.nested && m.Question == nil || l.flat && bytes.HasPrefix(m.Args, opening) {
		return standard
	}
	return l
}

// openingOf returns how the JSON of a struct begins, up to the end of its first field's name.
func openingOf[Request any]() []byte {
	var empty Request
	text, _ := json.Marshal(empty) // Ask reports a request that cannot be encoded
	opening, _, _ := bytes.Cut(text, []byte(":"))
	return opening
}
