// Package short contains gregor's own commands for a running broker: topic, produce, consume,
// group, broker, balance and follow. They print concise output for people, and with -o json the same
// information for programs. follow and balance use HTTP, broker uses HTTP and the Kafka protocol, and
// the other commands use only the Kafka protocol.
package short
