// Package jsonschema is the format JSON of the schema registry: JSON Schema, drafts 4
// to 2020-12. It checks whether everything that one schema allows is allowed by another schema.
//
// The registry accepts untrusted input, so a $ref resolves only to the schema itself and its
// references, never to a file or the network.
package jsonschema
