// Package kraft reads the cluster metadata of an Apache Kafka that runs without ZooKeeper: the snapshots and the log of the
// topic __cluster_metadata. It also writes a snapshot (write.go). The package is pure: the caller supplies the bytes.
//
// A record's value begins with three unsigned varints: the version of this frame (1), the type of the record, and the version
// of that type. The fields follow in the flexible encoding of KIP-482 (records.go). A record of an unknown type or version is
// an error, because its content could be essential.
//
// State applies the records in order, and holds what Kafka's controller would have in memory after the last record.
package kraft
