// Package orders makes records with a schema in Avro, Protobuf and JSON.
package orders
