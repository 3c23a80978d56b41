package protobuf

import (
	"embed"

	"github.com/bufbuild/protocompile"
	"google.golang.org/protobuf/reflect/protoregistry"
)

// imports has the files that clients import without a reference, besides google/protobuf: the
// common types of Google's APIs, and those of Confluent's clients. They are written for gregor
// from the published names and numbers, which https://github.com/googleapis/googleapis and
// https://github.com/confluentinc/confluent-kafka-python document under Apache-2.0.
//
//go:embed imports
var imports embed.FS

// standard has the files of google/protobuf. They are linked into the program, and a reference
// cannot replace them.
var standard = protocompile.WithStandardImports(protocompile.ResolverFunc(
	func(string) (protocompile.SearchResult, error) {
		return protocompile.SearchResult{}, protoregistry.NotFound
	}))

// builtIn gives the text of a file that needs no reference.
func builtIn(path string) (string, bool) {
	text, err := imports.ReadFile("imports/" + path)
	return string(text), err == nil
}
