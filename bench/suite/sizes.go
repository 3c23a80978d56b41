package suite

import (
	"fmt"
	"time"

	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/bench/grid"
)

// DelaySizes are the sizes of the scenarios with a delay.
type DelaySizes struct{ Partitions, Waiting int }

// FullSizes are the sizes of the scenarios 31.
type FullSizes struct {
	Partitions int
	Segment    int64
}

func (f FullSizes) TopicConfig() string { return fmt.Sprint("segment.bytes=", f.Segment) }

// LogTemplate is a partition with a sealed and a half-full segment, as a clean stop of gregor has left it. Kafka reads the same files.
type LogTemplate struct {
	clients.Filled
	Dir string
	// SealedEnd is the base offset of the active segment.
	SealedEnd int64
	// SealedTime is a timestamp in the middle of the sealed segment.
	SealedTime int64
}

// GridSettings are the flags of the grid.
type GridSettings struct {
	// Points replace the fixed and the drawn points.
	Points []grid.Point
	// Seed is 0 for a new seed.
	Seed  uint64
	Draws int
	Turn  time.Duration
}

// BucketSizes are the sizes of the scenarios 25.
type BucketSizes struct {
	// Partitions are in a cluster with restore points, and are restored. ColdPartitions are read in one fetch.
	Partitions, ColdPartitions int
	// Objects are in the partition whose first record is read.
	Objects int
	// Interval is remote.backup.interval.ms where the loss is measured.
	Interval time.Duration
}
