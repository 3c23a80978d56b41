package transfer

import (
	"slices"

	"github.com/gregor-broker/gregor/config"
)

// IdleInKafka says whether Kafka stores a listener's dynamic setting and never applies it. gregor does apply such a setting,
// so a change of the broker could open a listener, or shut its clients out.
func IdleInKafka(name string) bool {
	k := config.BrokerKeyFor(name)
	return k != nil && k.Name != name && slices.Contains([]string{"ssl.client.auth", "ssl.cipher.suites", "ssl.enabled.protocols"}, k.Name)
}
