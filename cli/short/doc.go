// Package short contains gregor's own commands for a running cluster, such as topic, produce, consume, group and follow. They print
// concise output for people, and on request the same information as JSON. They use the Kafka connection, which also carries the
// administrative routes that balance, broker, follow and topic undelete call, unless --http names a broker's HTTP port. Only the
// schema registry is always reached by HTTP.
package short
