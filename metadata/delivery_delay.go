package metadata

import (
	"fmt"
	"strconv"
	"strings"
)

const deliveryDelayKey = "delivery.delay.ms"

// DeliveryDelayMs returns the topic's delivery.delay.ms, which has no default other than 0.
func (t *Topic) DeliveryDelayMs() int64 {
	text, set := t.Configs[deliveryDelayKey]
	if !set {
		return 0
	}
	ms, _ := strconv.ParseInt(strings.TrimSpace(text), 10, 64) // the controller has validated the text
	return ms
}

// delayProblem rejects a change that endangers waiting records: of a topic's delay, or to compaction as the brokers' default.
func (i *Image) delayProblem(rules ConfigRules, of ConfigType, old, next map[string]string) string {
	if of == ConfigTopic && rules.ValidateDelay != nil {
		if err := rules.ValidateDelay(old, next); err != nil {
			return err.Error()
		}
	}
	const key = "log.cleanup.policy"
	if of != ConfigBroker || next[key] == old[key] || !strings.Contains(next[key], "compact") {
		return ""
	}
	for _, t := range i.Topics() {
		if _, hasOwnPolicy := t.Configs["cleanup.policy"]; !hasOwnPolicy && t.DeliveryDelayMs() > 0 {
			return fmt.Sprintf("%s=%s would apply to the topic %s, which has %s and cannot be compacted. Set cleanup.policy=delete for that topic first.",
				key, next[key], t.Name, deliveryDelayKey)
		}
	}
	return ""
}
