// Package coordinators converts the coordinators' topics for Apache Kafka.
//
// A cluster that gregor has formed hashes group ids and transactional ids differently from Kafka (metadata.Image.ShardOf), and after
// gregor follow, __consumer_offsets has an additional partition. Kafka would look for half of the keys in the wrong partition. So
// logstate reduces each log to the records that still have an effect, and Convert puts those records into Kafka's partitions.
package coordinators
