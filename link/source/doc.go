// Package source connects to another cluster, Apache Kafka since 3.1 or gregor, as an ordinary client.
//
//	Source   what is known about the cluster, and the queries that can be sent to it
//	View     the cluster's topics and leaders at one point in time
//	Leader   the connection of one fetcher to one of the cluster's brokers
//	Producer the connections on which other clients' batches are forwarded
//
// Every connection first requests the API versions and the cluster id, so nothing is read from a
// different cluster that has taken over an address. Each query has its own timeout, and its connections
// to itself while it runs, so a query that never gets a response blocks no other query.
// A query's goroutines end before it returns.
//
// The source cluster is not trusted. Responses go through protocol.DecodeResponse, because kmsg alone spends
// memory and time on whatever counts a response claims.
package source
