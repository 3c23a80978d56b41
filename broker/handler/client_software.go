package handler

import "strings"

// IsLibrdkafka recognizes librdkafka and the clients that are built on it, such as confluent-kafka-go and rust-rdkafka.
func (c *ConnInfo) IsLibrdkafka() bool {
	return strings.Contains(c.SoftwareName, "rdkafka") || strings.HasPrefix(c.SoftwareName, "confluent-kafka-")
}
