package cli

import (
	"strings"

	"github.com/gregor-broker/gregor/config"
)

// IsSecretSetting says whether the value of a broker setting must not be printed.
func IsSecretSetting(name string) bool {
	key := config.BrokerKeyFor(strings.TrimSpace(name))
	return key != nil && key.Sensitive()
}

// IsOnlyTopicSetting says whether topics have a setting with this name, and brokers do not.
func IsOnlyTopicSetting(name string) bool {
	return config.TopicKey(name) != nil && config.BrokerKeyFor(name) == nil
}
