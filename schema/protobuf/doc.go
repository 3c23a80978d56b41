// Package protobuf is the format PROTOBUF of the schema registry: it parses Protocol Buffers
// files, checks whether one file can replace another, and displays data written with them.
//
// Clients send a schema as text or as a descriptor, and request it in either form. Both forms become
// a descriptor first, from which the canonical text is printed. So the same schema has the same
// id, regardless of which client registers it. Comments are not kept, because descriptors have none.
//
// Java and Connect write texts that protoc rejects. tolerance.go explains how those are compiled.
//
// The package reads neither files nor the network: an import is a reference of the schema, or one
// of the files that are built into every client (see imports.go).
package protobuf
