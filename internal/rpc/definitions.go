package rpc

import (
	"reflect"
	"slices"
	"sync"
)

// Part is a value that a call encodes as JSON.
type Part struct {
	Call   string
	Layout Layout
	// Path is "request", "response", or a field of the request such as "request.args".
	Path string
	Type reflect.Type
}

var declared struct {
	sync.Mutex
	parts []Part
}

// Parts returns the parts of all calls that the program has declared. A test compares them with release/promise/calls.txt.
func Parts() []Part {
	declared.Lock()
	defer declared.Unlock()
	return slices.Clone(declared.parts)
}

// DeclareRaw declares the type that the caller encodes into a json.RawMessage of the request. field is its JSON name.
func (c Call[Request, Response]) DeclareRaw(field string, content reflect.Type) {
	c.declare("request."+field, content)
}

func (c Call[Request, Response]) declare(path string, t reflect.Type) {
	declared.Lock()
	defer declared.Unlock()
	declared.parts = append(declared.parts, Part{c.name, c.layout, path, t})
}
