package follow

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/link/source"
	"github.com/gregor-broker/gregor/metadata"
)

// meaningKeys decide which records a topic takes and keeps. Where the source's default differs from
// ours it is set for the topic: our own retention would delete records at the switch.
var meaningKeys = []string{
	"cleanup.policy", "retention.ms", "retention.bytes", "delete.retention.ms", "min.compaction.lag.ms", "max.compaction.lag.ms",
	"max.message.bytes", "compression.type", "message.timestamp.type", "message.timestamp.before.max.ms", "message.timestamp.after.max.ms",
}

// obsoleteKeys are those of Kafka 3 that mean nothing in Kafka 4.
var obsoleteKeys = []string{"message.format.version", "message.downconversion.enable", timestampDifferenceKey}

const (
	// timestampDifferenceKey became two keys in Kafka 3.6.
	timestampDifferenceKey = "message.timestamp.difference.max.ms"
	minISRKey              = "min.insync.replicas"
	uncleanKey             = "unclean.leader.election.enable"
	tieredKey              = "remote.storage.enable"
)

// settingsOf returns what is set for a shadow, and the keys of the source's topic that gregor does not take.
func settingsOf(ours *config.Values, source source.Configs) (settings map[string]string, rejected []string) {
	settings = map[string]string{}
	tiered := source.Values[tieredKey].Value == "true"
	for key, c := range withTimestampKeys(source.Values) {
		switch {
		case slices.Contains(obsoleteKeys, key):
		case ours.LacksBucketFor(key):
		case key == config.WriteCachingKey: // Redpanda has it too. Whether a power cut may lose records here is not for the source to decide.
		case config.ValidationKeyFor(key) != "":
			if c.Value == "true" { // The user must learn that validation ends with the cutover.
				rejected = append(rejected, key+"=true (gregor's setting is "+config.ValidationKeyFor(key)+")")
			}
		// A topic that is not tiered needs only the key that lets its shadow stop being tiered too.
		case isTieredKey(key) && (!ours.AllowsTieredTopics() || !tiered && key != deleteOnDisableKey):
		case key == tieredKey:
			settings[key] = c.Value // also where it is a default of the source
		case !counts(key, c, ours.TopicDefault(key)):
		case config.ValidateTopicConfig(key, c.Value) == nil:
			settings[key] = c.Value
		case config.TopicKey(key) != nil && ofTopic(c):
			rejected = append(rejected, key+"="+c.Value)
		}
	}
	fitLocalRetention(ours, settings)
	return settings, rejected
}

func isTieredKey(key string) bool {
	return strings.HasPrefix(key, "remote.") || strings.HasPrefix(key, "local.retention.")
}

func ofTopic(c source.Config) bool { return c.Origin == source.OfTopic }

// counts says whether a value of the source is set for the shadow. A default of the source never makes
// a topic less safe than ours does.
func counts(key string, c source.Config, ours string) bool {
	switch {
	case ofTopic(c):
		return true
	case c.Value == ours || key == uncleanKey:
		return false
	case key == minISRKey:
		there, _ := strconv.Atoi(c.Value)
		here, _ := strconv.Atoi(ours)
		return there > here
	}
	return c.Origin == source.OfBroker || slices.Contains(meaningKeys, key)
}

// withTimestampKeys says in today's keys what an older Kafka says in timestampDifferenceKey.
func withTimestampKeys(values map[string]source.Config) map[string]source.Config {
	old, has := values[timestampDifferenceKey]
	for _, key := range []string{"message.timestamp.before.max.ms", "message.timestamp.after.max.ms"} {
		if c, known := values[key]; has && (!known || c.Origin == source.Default) {
			values[key] = old
		}
	}
	return values
}

// cautiousSettings are those of a topic whose settings the source does not tell. They lose nothing.
func (s *Service) cautiousSettings(topic string) map[string]string {
	if metadata.NeedsCompaction(topic) || topic == s.o.SchemasTopic {
		return map[string]string{"cleanup.policy": "compact", "segment.bytes": strconv.Itoa(100 << 20)}
	}
	return map[string]string{"cleanup.policy": "delete", "retention.ms": "-1", "retention.bytes": "-1"}
}
