// Package registry stores schemas by subject and version, as the schema registry that
// Kafka's serializers use.
//
// The package is pure: its inputs and its decisions are data. A [State] is the combined result of
// the records in the topic _schemas. To make a change, a caller asks the State for records,
// has the records written, and replays them.
//
// # Registering a schema
//
// Checking a schema is slow, and the State serves one caller at a time. So a schema is
// registered in three steps, of which only the first and the last need the State:
//
//	State.Consider  collects what the response depends on, in an immutable Case
//	Case.Judge      parses schemas and compares them, anywhere
//	State.Register  creates the records, if the Case is still current
//
// # Languages of schemas
//
// Avro, Protobuf and JSON Schema are each a [Format] in a package of its own below this one.
//
// # Records
//
// The records have the format of Confluent's registry, so that either registry can continue with
// the other's topic. Compaction compares keys byte by byte: see record.go.
package registry
