package config

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// DeliveryDelayKey is the topic setting that makes consumers get each record a fixed time after its append.
const DeliveryDelayKey = "delivery.delay.ms"

const (
	timestampTypeKey = "message.timestamp.type"
	topicPolicyKey   = "cleanup.policy"
)

func (v *Values) hasDeliveryDelay(overrides map[string]string) bool {
	delay, _ := v.topicValue(DeliveryDelayKey, overrides)
	return delay.num > 0
}

// inherited is the value of a key that a topic does not set. A topic with a delay inherits neither CreateTime nor compaction,
// because nothing can reject a default that comes from a broker's file.
func (v *Values) inherited(k *Key, overrides map[string]string) Value {
	val := v.topicDefault(k)
	switch {
	case k.Name == timestampTypeKey && v.hasDeliveryDelay(overrides):
		return Value{Raw: "LogAppendTime"}
	case k.Name == topicPolicyKey && v.hasDeliveryDelay(overrides):
		rest := slices.DeleteFunc(slices.Clone(val.list), func(policy string) bool { return policy == "compact" })
		return Value{Raw: strings.Join(rest, ","), list: rest}
	}
	return val
}

// CheckDeliveryDelay rejects the settings that do not fit a topic with a delay.
func (v *Values) CheckDeliveryDelay(overrides map[string]string) error {
	const notCompacted = DeliveryDelayKey + " is not allowed for a compacted topic, because a waiting record would replace a record that is due."
	_, hasOwnPolicy := overrides[topicPolicyKey]
	switch c := v.Topic(overrides); {
	case c.DeliveryDelayMs == 0:
	case !c.LogAppendTime:
		return errors.New(DeliveryDelayKey + " is not allowed with message.timestamp.type=CreateTime, because the delay counts from the time " +
			"of the append. Remove message.timestamp.type, and keep the event's time in the record.")
	case c.Compact:
		return errors.New(notCompacted)
	case !hasOwnPolicy && v.Topic(nil).Compact:
		return errors.New(notCompacted + " The brokers' default log.cleanup.policy is compact, so set cleanup.policy=delete for this topic.")
	case c.RemoteStorage:
		return errors.New(DeliveryDelayKey + " is not allowed with remote.storage.enable=true, because waiting records must stay on the brokers' disks.")
	}
	return nil
}

// CheckDelayChange rejects a lower delay with which retention could delete waiting records before consumers have had time to read
// them. These records become due at once, and have then used up as much of their retention as the delay was lowered.
func CheckDelayChange(old, next TopicConfig) error {
	lowered := old.DeliveryDelayMs - next.DeliveryDelayMs
	if lowered <= 0 || !next.Delete || next.RetentionMs < 0 || lowered <= next.RetentionMs/2 {
		return nil
	}
	return fmt.Errorf("Lowering %s by %d needs retention.ms of at least %d, or waiting records could expire before consumers read them. "+
		"Raise retention.ms, and lower it again when the consumers have caught up.", DeliveryDelayKey, lowered, 2*lowered)
}
