// Package lifecycle measures starts, failovers, idle brokers and compaction.
package lifecycle
