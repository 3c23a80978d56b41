package logconfig

import (
	"math"

	"github.com/gregor-broker/gregor/protocol"
)

// Config holds the topic configuration of one log. Names and units are those of Kafka's topic configuration.
type Config struct {
	SegmentBytes       int64
	SegmentMs          int64
	SegmentJitterMs    int64
	IndexIntervalBytes int32
	SegmentIndexBytes  int32
	RetentionBytes     int64 // -1: no limit
	RetentionMs        int64 // -1: no limit
	FileDeleteDelayMs  int64
	FlushMessages      int64
	FlushMs            int64
	WriteCaching       bool
	MaxMessageBytes    int32
	// MaxDecompressedBytes bounds each record of a compressed batch; 0: nothing does.
	MaxDecompressedBytes int32
	LogAppendTime        bool // message.timestamp.type
	TimestampBeforeMaxMs int64
	TimestampAfterMaxMs  int64
	Compact, Delete      bool   // cleanup.policy
	Compression          string // compression.type; "" means producer
	GzipLevel            int
	LZ4Level             int
	ZstdLevel            int
	Preallocate          bool
	Validation           Validation
	DeleteRetentionMs    int64
	MinCompactionLagMs   int64
	MaxCompactionLagMs   int64
	MinCleanableRatio    float64
	Remote               Remote
	// DeliveryDelayMs keeps waiting records from retention. RetentionMs includes it.
	DeliveryDelayMs int64
	// Internal marks a topic of the coordinators, which keep writing while the directory is full.
	Internal bool
	// StrictSinceMs is a Unix time since which no leader of the partition has accepted a batch as Relaxed, or 0 if none is known.
	StrictSinceMs int64
}

// Validation chooses how far a produced batch is looked into.
type Validation int8

const (
	// Relaxed checks header and CRC, and the records of a batch that is not compressed. A compressed batch is
	// decompressed only if the topic needs it: compaction, another compression.type, an unknown maximum timestamp,
	// a lower bound for timestamps.
	Relaxed Validation = iota
	// Strict looks at every record as Kafka does.
	Strict
)

// Default returns Kafka's defaults.
func Default() Config {
	return Config{
		SegmentBytes:         1 << 30,
		SegmentMs:            7 * 24 * 3600 * 1000,
		IndexIntervalBytes:   4096,
		SegmentIndexBytes:    10 << 20,
		RetentionBytes:       -1,
		RetentionMs:          7 * 24 * 3600 * 1000,
		FileDeleteDelayMs:    60_000,
		FlushMessages:        math.MaxInt64,
		FlushMs:              math.MaxInt64,
		MaxMessageBytes:      1048588,
		MaxDecompressedBytes: math.MaxInt32 - 8,
		TimestampBeforeMaxMs: math.MaxInt64,
		TimestampAfterMaxMs:  3_600_000,
		Delete:               true,
		Compression:          "producer",
		GzipLevel:            -1,
		LZ4Level:             9,
		ZstdLevel:            3,
		DeleteRetentionMs:    24 * 3600 * 1000,
		MaxCompactionLagMs:   math.MaxInt64,
		MinCleanableRatio:    0.5,
		Validation:           Strict,
	}
}

// A Log is what is on disk. This file has all that storage knows about the copy of a log in the bucket: how far the copy goes, so
// that local retention and the cleaner stay below its end, and the measurements that the copier needs.

// Remote is the part of a topic's configuration that concerns the bucket.
type Remote struct {
	// Tiered is remote.storage.enable. The local limits then replace RetentionMs and RetentionBytes for the files, and apply
	// only below Copied.End. CopyDisabled is remote.log.copy.disable.
	Tiered, CopyDisabled bool
	// BackedUp says that the bucket has a copy of a log that is not tiered.
	BackedUp                              bool
	LocalRetentionMs, LocalRetentionBytes int64 // -1: no limit
	// CopyLagMs and CopyLagBytes delay the copy of a segment until one of them is reached. 0 means that there is no delay at all,
	// and -1 that this limit is never reached.
	CopyLagMs, CopyLagBytes int64
}

// MaxSegmentMs is how long a segment takes batches. In a compacted log max.compaction.lag.ms bounds it: the active segment
// is not cleaned.
func (c *Config) MaxSegmentMs() int64 {
	if c.Compact && c.MaxCompactionLagMs > 0 {
		return min(c.MaxCompactionLagMs, c.SegmentMs)
	}
	return c.SegmentMs
}

// Level is the compression level for a codec.
func (c *Config) Level(codec protocol.Codec) int {
	switch codec {
	case protocol.Gzip:
		return c.GzipLevel
	case protocol.LZ4:
		return c.LZ4Level
	case protocol.Zstd:
		return c.ZstdLevel
	}
	return 0
}

// StrictBefore says that any batch with a wrong header came to the topic before ms, and is therefore old.
func (c *Config) StrictBefore(ms int64) bool {
	return c.Validation == Strict && 0 < c.StrictSinceMs && c.StrictSinceMs < ms
}
