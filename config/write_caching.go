package config

import "math"

// WriteCachingKey is the topic setting that commits records before they are on the leader's disk, and LogWriteCachingKey its default.
const (
	WriteCachingKey    = "write.caching"
	LogWriteCachingKey = "log.write.caching"
)

const flushIntervalKey = "log.flush.interval.messages"

// impliedWriteCaching sets log.write.caching where another line of the node's own configuration asks for it. The value has the origin of
// that line. No dynamic setting implies it, because tools write back the defaults that they have read, and the maximum is that default.
func (b *builder) impliedWriteCaching() {
	if _, explicit := b.set[LogWriteCachingKey]; explicit {
		return
	}
	if flush := b.set[flushIntervalKey]; flush.value.num == math.MaxInt64 {
		b.set[LogWriteCachingKey], b.flushImpliesCaching = setting{value: Value{Raw: "true", flag: true}, origin: flush.origin}, true
		b.warn(Warning{Origin: flush.origin, Key: flushIntervalKey, Text: "the maximum means " + LogWriteCachingKey + "=true, so a power cut can lose " +
			"acknowledged records; remove this line to keep them, or set " + LogWriteCachingKey + " yourself"})
	}
}

// FlushLineThatCachesWrites returns where log.flush.interval.messages is set, if that line is why log.write.caching is true.
func (v *Values) FlushLineThatCachesWrites() (at Origin, found bool) {
	at = v.Origin(LogWriteCachingKey)
	return at, v.flushImpliesCaching.Load() && at.Level == StaticBroker
}
