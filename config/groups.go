package config

import "math"

// groupBounds are the keys of groups that a broker holds between two of its own,
// in the order in which Kafka checks them. An empty bound does not bound.
var groupBounds = []struct{ key, min, max string }{
	{"consumer.heartbeat.interval.ms", "group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"},
	{"consumer.session.timeout.ms", "group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"},
	{"consumer.assignment.interval.ms", "group.consumer.min.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"},
	{"share.heartbeat.interval.ms", "group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"},
	{"share.session.timeout.ms", "group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"},
	{"share.record.lock.duration.ms", "group.share.min.record.lock.duration.ms", "group.share.max.record.lock.duration.ms"},
	{"share.delivery.count.limit", "group.share.min.delivery.count.limit", "group.share.max.delivery.count.limit"},
	{"share.partition.max.record.locks", "group.share.min.partition.max.record.locks", "group.share.max.partition.max.record.locks"},
	{releaseBackoffKey, "", maxReleaseBackoffKey},
	{releaseBackoffMaxKey, "", maxReleaseBackoffKey},
	{"share.assignment.interval.ms", "group.share.min.assignment.interval.ms", "group.share.max.assignment.interval.ms"},
	{"streams.heartbeat.interval.ms", "group.streams.min.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms"},
	{"streams.session.timeout.ms", "group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"},
	{"streams.num.standby.replicas", "", "group.streams.max.standby.replicas"},
	{"streams.assignment.interval.ms", "group.streams.min.assignment.interval.ms", "group.streams.max.assignment.interval.ms"},
	{"streams.task.offset.interval.ms", "group.streams.min.task.offset.interval.ms", ""},
	{"streams.num.warmup.replicas", "", "group.streams.max.warmup.replicas"},
}

// GroupBound is the range of values that the broker allows for a group setting.
type GroupBound struct {
	Key string
	// Min is math.MinInt64 and Max math.MaxInt64 where there is no bound.
	Min, Max int64
}

// GroupBounds returns the allowed ranges of the group settings, in the order in which Kafka checks them.
func (v *Values) GroupBounds() []GroupBound {
	out := make([]GroupBound, len(groupBounds))
	for i, b := range groupBounds {
		out[i] = GroupBound{b.key, math.MinInt64, math.MaxInt64}
		if b.min != "" {
			out[i].Min = v.Int64(b.min)
		}
		if b.max != "" {
			out[i].Max = v.Int64(b.max)
		}
	}
	return out
}

// GroupInt returns a numeric setting of a group with the given overrides. An override is clamped to the
// broker's current bounds, which may be narrower than when the override was set.
func (v *Values) GroupInt(name string, overrides map[string]string) int64 {
	k := EntityKey("group", name)
	if k == nil {
		panic("config: no such group key: " + name)
	}
	val, own := v.groupValue(k, overrides)
	if !own {
		return val.num
	}
	for _, b := range groupBounds {
		if b.key != name {
			continue
		}
		if b.max != "" {
			val.num = min(val.num, v.Int64(b.max))
		}
		if b.min != "" {
			val.num = max(val.num, v.Int64(b.min))
		}
	}
	return val.num
}

// GroupList returns a list setting of a group with the given overrides.
func (v *Values) GroupList(name string, overrides map[string]string) []string {
	k := EntityKey("group", name)
	if k == nil {
		panic("config: no such group key: " + name)
	}
	val, _ := v.groupValue(k, overrides)
	return val.list
}

// groupValue resolves one key of a group and says whether the group itself sets
// it.
func (v *Values) groupValue(k *Key, overrides map[string]string) (Value, bool) {
	if raw, ok := overrides[k.Name]; ok {
		if val, err := k.Parse(raw); err == nil {
			return val, true
		}
	}
	if i := index(brokerKeys, groupDefault(k.Name)); i >= 0 {
		return v.cur.Load().effective[i], false
	}
	return k.DefaultValue(), false
}

// groupDefault is the broker key that holds the default of a group's key, if there
// is one.
func groupDefault(name string) string {
	switch name {
	case "streams.assignor.name":
		return "group.streams.assignors"
	case releaseBackoffMaxKey:
		return maxReleaseBackoffKey
	}
	return "group." + name
}
