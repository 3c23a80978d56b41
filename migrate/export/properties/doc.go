// Package properties writes the server.properties with which Apache Kafka replaces a node. The file has the node's settings from all
// sources, without those that only gregor knows, and with those that only Kafka requires.
package properties
