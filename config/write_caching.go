package config

import (
	"maps"
	"math"
)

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
	if testing := b.set["testing.enable"]; testing.value.flag {
		b.set[LogWriteCachingKey] = writeCachingFrom(testing.origin)
	} else if flush := b.set[flushIntervalKey]; flush.value.num == math.MaxInt64 {
		b.set[LogWriteCachingKey], b.flushImpliesCaching = writeCachingFrom(flush.origin), true
		b.warn(Warning{Origin: flush.origin, Key: flushIntervalKey, Text: "the maximum means " + LogWriteCachingKey + "=true, so a power cut can lose " +
			"acknowledged records; remove this line to keep them, or set " + LogWriteCachingKey + " yourself"})
	}
}

func writeCachingFrom(origin Origin) setting {
	return setting{value: Value{Raw: "true", flag: true}, origin: origin}
}

// ImplyWriteCaching sets log.write.caching unless the node's own configuration does. It is for a broker whose files are never synced.
func (v *Values) ImplyWriteCaching() {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.flushImpliesCaching.Store(false)
	now := v.cur.Load()
	if _, set := now.static[LogWriteCachingKey]; set {
		return
	}
	static := map[string]setting{LogWriteCachingKey: writeCachingFrom(Origin{Level: StaticBroker, Source: "test broker"})}
	maps.Copy(static, now.static)
	v.cur.Store(resolve(static, now.cluster, now.broker))
}

// FlushLineThatCachesWrites returns where log.flush.interval.messages is set, if that line is why log.write.caching is true.
func (v *Values) FlushLineThatCachesWrites() (at Origin, found bool) {
	at = v.Origin(LogWriteCachingKey)
	return at, v.flushImpliesCaching.Load() && at.Level == StaticBroker
}
