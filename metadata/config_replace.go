package metadata

import (
	"github.com/gregor-broker/gregor/internal/topicrule"
)

// removedByReplacement says which stored settings the older AlterConfigs removes if the request does not name them. In Kafka, it removes
// all. But the tools that send this request know nothing of the settings that gregor and its commands have stored, so those settings stay.
func removedByReplacement(img *Image, keys ConfigRules, a ConfigAlteration) func(key, value string) bool {
	switch {
	case a.Resource.Type == ConfigTopic:
		rules := img.TopicRules(a.Resource.Name)
		return func(key, _ string) bool { return !rules.KeepsOmitted(key) }
	case a.Resource == allBrokers():
		return func(key, value string) bool {
			return !topicrule.IsMeant(key, value) && (keys.IsOwnBrokerKey == nil || !keys.IsOwnBrokerKey(key))
		}
	}
	return func(string, string) bool { return true }
}
