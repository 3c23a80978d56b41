package rpc

// Layout says where a call's request and response stand in its messages. In every layout, a request begins with "name"
// and "timeoutMs", and an error is {"code":CODE,"text":TEXT}.
type Layout struct{ flat, nested, wrapped bool }

// standard is {"args":REQUEST} and {"results":RESPONSE}.
var standard = Layout{}

// The layouts with which calls were released. A new call uses none of them.
var (
	// Flat has the fields of the request, which is a struct, beside "name". The response is the whole message.
	Flat = Layout{flat: true}
	// Question is {"question":REQUEST} and {"result":RESPONSE}.
	Question = Layout{nested: true}
	// WrappedResult is Question with {"result":{"Value":RESPONSE}}.
	WrappedResult = Layout{nested: true, wrapped: true}
)
