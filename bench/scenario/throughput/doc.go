// Package throughput measures the cost and the latency of produce and fetch, also with replication, compression, TLS and validation.
package throughput
