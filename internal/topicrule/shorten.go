package topicrule

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
)

const (
	cleanupPolicy     = "cleanup.policy"
	retentionBytes    = "retention.bytes"
	retentionMs       = "retention.ms"
	deleteRetentionMs = "delete.retention.ms"
	minCompactionLag  = "min.compaction.lag.ms"
	deliveryDelay     = "delivery.delay.ms"

	// TieredSetting deletes the records in the bucket when it is turned off.
	TieredSetting = "remote.storage.enable"
	// TimestampSetting decides from when the age of a record counts.
	TimestampSetting = "message.timestamp.type"
)

// These settings decide which records a topic keeps, and have defaults that the brokers can lower.
var (
	RetentionSettings  = []string{cleanupPolicy, retentionBytes, retentionMs}
	CompactionSettings = []string{deleteRetentionMs, minCompactionLag}
)

// bound is an age or a size beyond which a cleanup policy may remove records. Other settings, such as segment.ms, only decide how soon
// the records beyond a bound are removed.
type bound struct{ policy, key string }

var bounds = []bound{{"delete", retentionBytes}, {"delete", retentionMs}, {"compact", minCompactionLag}, {"compact", deleteRetentionMs}}

// of is infinite for a topic without the bound's policy.
func (b bound) of(v Values) float64 {
	if !v.has(cleanupPolicy, b.policy) {
		return math.Inf(1)
	}
	value, _ := v(b.key)
	return number(b.key, value)
}

func (v Values) has(key, element string) bool {
	value, _ := v(key)
	return slices.Contains(elements(value), element)
}

func (v Values) delayMs() int64 {
	value, _ := v(deliveryDelay)
	ms, _ := strconv.ParseInt(strings.TrimSpace(value), 10, 64) // without a number, there is no delay
	return ms
}

func (v Values) hasAppendTime() bool {
	return v.has(TimestampSetting, "logappendtime") || v.delayMs() > 0
}

// keepsByAge reports whether old keeps records for some time, and next removes records by their age.
func keepsByAge(old, next Values) bool {
	return slices.ContainsFunc([]bound{{"delete", retentionMs}, {"compact", minCompactionLag}}, func(b bound) bool {
		return 0 < b.of(old) && b.of(next) < math.Inf(1)
	})
}

// shorteningSetting returns the setting because of which next keeps fewer records than old, or "" if next keeps them all.
func shorteningSetting(old, next Values) string {
	if old.has(TieredSetting, "true") && !next.has(TieredSetting, "true") {
		return TieredSetting
	}
	for _, b := range bounds {
		if b.of(next) < b.of(old) {
			if !old.has(cleanupPolicy, b.policy) {
				return cleanupPolicy
			}
			return b.key
		}
	}
	// Retention counts from the time at which a record is due.
	if next.delayMs() < old.delayMs() && slices.ContainsFunc(bounds, func(b bound) bool { return b.of(next) < math.Inf(1) }) {
		return deliveryDelay
	}
	// With the producers' timestamps, a record can be too old as soon as it arrives.
	if old.hasAppendTime() && !next.hasAppendTime() && keepsByAge(old, next) {
		return TimestampSetting
	}
	return ""
}

// ShorteningDenial says which rule rejects a change after which a topic would keep fewer records. It returns "" if the change is allowed.
func (s Set) ShorteningDenial(topic string, old, next Values) string {
	at := slices.IndexFunc(s, func(r *Rule) bool { return r.Denies(Shorten) })
	if at < 0 {
		return ""
	}
	key := shorteningSetting(old, next)
	if key == "" {
		return ""
	}
	from, _ := old(key)
	to, _ := next(key)
	return fmt.Sprintf("The rule %s does not allow you to change %s from %s to %s, because the topic %s would keep fewer records.",
		s[at].Key, key, cmp.Or(from, Empty), cmp.Or(to, Empty), topic)
}
