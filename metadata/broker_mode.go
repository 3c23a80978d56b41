package metadata

import (
	"strconv"
	"strings"
)

// BrokerModeKey is the dynamic config of one broker that holds its BrokerMode.
const BrokerModeKey = "broker.mode"

// BrokerMode is what an operator has asked of a broker. It holds while the broker is down.
type BrokerMode string

const (
	// ModeNormal is the default.
	ModeNormal BrokerMode = "normal"
	// ModeMaintenance brokers stay in sync, and lead only what no other broker can.
	ModeMaintenance BrokerMode = "maintenance"
	// ModeDrain brokers are cordoned, and the balancer moves their replicas away.
	ModeDrain BrokerMode = "drain"
)

// BrokerMode returns the mode of a broker, which need not be registered.
func (i *Image) BrokerMode(id int32) BrokerMode {
	return modeIn(i.Config(configOfBroker(id)))
}

func configOfBroker(id int32) ConfigResource {
	return ConfigResource{Type: ConfigBroker, Name: strconv.Itoa(int(id))}
}

func modeIn(configs map[string]string) BrokerMode {
	if mode := BrokerMode(strings.TrimSpace(configs[BrokerModeKey])); mode == ModeMaintenance || mode == ModeDrain {
		return mode
	}
	return ModeNormal
}
