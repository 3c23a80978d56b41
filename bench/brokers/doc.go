// Package brokers builds, starts and asks what is measured: gregor, Apache Kafka and the floor, alone or in clusters of three.
package brokers
