// Package schemas decodes and encodes keys and values for the commands, and copies their schemas between registries. The schemas come
// from a registry with Confluent's API, or from .proto files.
// The decoders and encoders are those in schema/registry, which the console uses too.
//
// No type here is safe for concurrent use.
package schemas
