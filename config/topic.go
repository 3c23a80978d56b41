package config

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// TopicConfig has the resolved settings of a topic. The topic's own settings take precedence over the broker's
// dynamic settings, then its static settings, then the defaults.
type TopicConfig struct {
	Compact, Delete bool // cleanup.policy
	Compression     string
	GzipLevel       int
	LZ4Level        int
	ZstdLevel       int

	DeleteRetentionMs    int64
	FileDeleteDelayMs    int64
	FlushMessages        int64
	FlushMs              int64
	WriteCaching         bool
	IndexIntervalBytes   int32
	MinCleanableRatio    float64
	MinCompactionLagMs   int64
	MaxCompactionLagMs   int64
	MaxMessageBytes      int32
	MaxDecompressedBytes int32
	MinInsyncReplicas    int32
	Preallocate          bool
	RetentionBytes       int64 // -1: no limit
	RetentionMs          int64 // -1: no limit
	SegmentBytes         int32
	SegmentIndexBytes    int32
	SegmentJitterMs      int64
	SegmentMs            int64
	UncleanElection      bool
	LogAppendTime        bool // message.timestamp.type
	TimestampBeforeMaxMs int64
	TimestampAfterMaxMs  int64
	DeliveryDelayMs      int64

	LeaderThrottledReplicas   []string
	FollowerThrottledReplicas []string

	RemoteStorage         bool
	RemoteCopyDisable     bool
	RemoteDeleteOnDisable bool  // remote.log.delete.on.disable
	LocalRetentionBytes   int64 // -2: RetentionBytes
	LocalRetentionMs      int64 // -2: RetentionMs
	RemoteCopyLagMs       int64 // -1: the local retention
	RemoteCopyLagBytes    int64 // -1: the local retention
	// Backup says that the broker has a bucket, and that it or the cluster backs up records. BackedUp says that this topic is neither
	// tiered nor left out of that backup.
	Backup, BackedUp bool

	// BucketReplication is bucket.replication.enable.
	BucketReplication bool
	// SchemaValidation is nil unless the topic validates its keys or values.
	SchemaValidation *SchemaValidation
	// Strict is true for batch.validation=strict, which validates batches as thoroughly as Kafka does.
	Strict bool
	// DeletionPaused is the broker's log.deletion.paused, which no topic can override.
	DeletionPaused bool
}

// Topic resolves the settings of a topic with the given overrides. An override that ValidateTopicConfig would
// reject is ignored.
func (v *Values) Topic(overrides map[string]string) TopicConfig {
	get := func(name string) Value {
		val, _ := v.topicValue(name, overrides)
		return val
	}
	num := func(name string) int64 { return get(name).num }
	c := TopicConfig{
		Compact:                   slices.Contains(get("cleanup.policy").list, "compact"),
		Delete:                    slices.Contains(get("cleanup.policy").list, "delete"),
		Compression:               get("compression.type").Raw,
		GzipLevel:                 int(num("compression.gzip.level")),
		LZ4Level:                  int(num("compression.lz4.level")),
		ZstdLevel:                 int(num("compression.zstd.level")),
		DeleteRetentionMs:         num("delete.retention.ms"),
		FileDeleteDelayMs:         num("file.delete.delay.ms"),
		FlushMessages:             num("flush.messages"),
		FlushMs:                   num("flush.ms"),
		WriteCaching:              get(WriteCachingKey).flag,
		IndexIntervalBytes:        int32(num("index.interval.bytes")),
		MinCleanableRatio:         get("min.cleanable.dirty.ratio").flt,
		MinCompactionLagMs:        num("min.compaction.lag.ms"),
		MaxCompactionLagMs:        num("max.compaction.lag.ms"),
		MaxMessageBytes:           int32(num("max.message.bytes")),
		MaxDecompressedBytes:      int32(num("max.decompressed.message.bytes")),
		MinInsyncReplicas:         int32(num("min.insync.replicas")),
		Preallocate:               get("preallocate").flag,
		RetentionBytes:            num("retention.bytes"),
		RetentionMs:               num("retention.ms"),
		SegmentBytes:              int32(num("segment.bytes")),
		SegmentIndexBytes:         int32(num("segment.index.bytes")),
		SegmentJitterMs:           num("segment.jitter.ms"),
		SegmentMs:                 num("segment.ms"),
		UncleanElection:           get("unclean.leader.election.enable").flag,
		LogAppendTime:             get("message.timestamp.type").Raw == "LogAppendTime",
		TimestampBeforeMaxMs:      num("message.timestamp.before.max.ms"),
		TimestampAfterMaxMs:       num("message.timestamp.after.max.ms"),
		DeliveryDelayMs:           num(DeliveryDelayKey),
		LeaderThrottledReplicas:   get("leader.replication.throttled.replicas").list,
		FollowerThrottledReplicas: get("follower.replication.throttled.replicas").list,
		RemoteStorage:             get("remote.storage.enable").flag,
		RemoteCopyDisable:         get("remote.log.copy.disable").flag,
		RemoteDeleteOnDisable:     get("remote.log.delete.on.disable").flag,
		LocalRetentionBytes:       num("local.retention.bytes"),
		LocalRetentionMs:          num("local.retention.ms"),
		RemoteCopyLagMs:           num("remote.copy.lag.ms"),
		RemoteCopyLagBytes:        num("remote.copy.lag.bytes"),
		Backup:                    v.HasBucket() && (v.Bool("remote.backup.enable") || v.clusterBacksUp.Load()),
		BucketReplication:         get("bucket.replication.enable").flag,
		SchemaValidation:          schemaValidation(get),
		Strict:                    get("batch.validation").Raw == "strict",
		DeletionPaused:            v.Bool("log.deletion.paused"),
	}
	c.BackedUp = c.Backup && !c.RemoteStorage && !c.RemoteCopyDisable
	if internal := get("internal.segment.bytes"); !internal.Null {
		c.SegmentBytes = int32(internal.num)
	}
	return c
}

// topicValue resolves one key and says whether the topic itself sets it.
func (v *Values) topicValue(name string, overrides map[string]string) (Value, bool) {
	k := TopicKey(name)
	if k == nil {
		panic("config: no such topic key: " + name)
	}
	if raw, ok := overrides[name]; ok {
		if val, err := k.Parse(raw); err == nil {
			return val, true
		}
	}
	return v.inherited(k, overrides), false
}

// MaxMessageBytes is Topic(overrides).MaxMessageBytes without the cost of resolving all other keys.
func (v *Values) MaxMessageBytes(overrides map[string]string) int {
	val, _ := v.topicValue("max.message.bytes", overrides)
	return int(val.num)
}

// TopicDefault returns the value of a topic key for topics without an override, or "" for an unknown key.
func (v *Values) TopicDefault(name string) string {
	if k := TopicKey(name); k != nil {
		return v.topicDefault(k).Raw
	}
	return ""
}

// AllTopicDefaults returns the defaults that the broker's settings give to topics, by topic key. Equal values have the same text,
// however they were written. The map must not be written.
func (v *Values) AllTopicDefaults() map[string]string {
	current := v.cur.Load()
	if known := current.topicDefaults.Load(); known != nil {
		return *known
	}
	all, snapshot := map[string]string{}, new(Values)
	snapshot.cur.Store(current)
	// No topic can override this setting, but it decides for each partition how long the leader recognizes a retry.
	all["producer.id.expiration.ms"] = strconv.Itoa(snapshot.Int("producer.id.expiration.ms"))
	for i := range topicKeys {
		k := &topicKeys[i]
		if len(k.Synonyms) == 0 || k.Tier != 1 {
			continue
		}
		switch val := snapshot.topicDefault(k); {
		case val.Null:
			all[k.Name] = "null"
		case k.Type == TypeInt || k.Type == TypeLong:
			all[k.Name] = strconv.FormatInt(val.num, 10)
		case k.Type == TypeDouble:
			all[k.Name] = strconv.FormatFloat(val.flt, 'g', -1, 64)
		case k.Type == TypeBoolean:
			all[k.Name] = strconv.FormatBool(val.flag)
		case k.Type == TypeList:
			all[k.Name] = strings.Join(slices.Sorted(slices.Values(val.list)), ",")
		default:
			all[k.Name] = val.Raw
		}
	}
	current.topicDefaults.Store(&all)
	return all
}

// topicDefault is the value of a topic key for topics that do not set it.
func (v *Values) topicDefault(k *Key) Value {
	if len(k.Synonyms) == 0 {
		return k.DefaultValue()
	}
	l := v.cur.Load()
	for _, s := range k.Synonyms {
		val := l.effective[index(brokerKeys, s)]
		if val.Null {
			continue
		}
		switch s {
		case "log.retention.hours", "log.roll.hours", "log.roll.jitter.hours":
			return retention(s, milliseconds(val.num, 3_600_000))
		case "log.retention.minutes":
			return retention(s, milliseconds(val.num, 60_000))
		case "log.retention.ms":
			return retention(s, val.num)
		}
		return val
	}
	return k.DefaultValue()
}

// retention maps every negative retention to -1: no limit.
func retention(synonym string, n int64) Value {
	if n < 0 {
		n = -1
	}
	return Value{Raw: strconv.FormatInt(n, 10), num: n, flt: float64(n)}
}

func milliseconds(n, unit int64) int64 {
	if n > math.MaxInt64/unit {
		return math.MaxInt64
	}
	return n * unit
}

// TopicDefaults returns the settings of a topic that has no overrides.
func TopicDefaults(v *Values) TopicConfig { return v.Topic(nil) }

// ValidateTopicConfig validates one topic setting. Its errors have Kafka's wording.
func ValidateTopicConfig(name, value string) error {
	k := TopicKey(name)
	if k == nil {
		return unknownTopicKey(name)
	}
	_, err := k.Parse(value)
	return err
}
