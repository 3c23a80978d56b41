package migrate

import (
	"slices"
	"strconv"
	"strings"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/migrate/internal/transfer"
)

func (p *Plan) dropIdle() {
	for r, configs := range p.State.Configs {
		if r.Type != metadata.ConfigBroker {
			continue
		}
		for key := range configs {
			if transfer.IdleInKafka(key) {
				delete(configs, key)
				p.Idle = append(p.Idle, brokerSetting(r, key))
			}
		}
	}
	slices.Sort(p.Idle)
}

// placeholders names the dynamic settings that Kafka resolves with a configuration provider.
func (p *Plan) placeholders() (settings []string) {
	for r, configs := range p.State.Configs {
		if r.Type != metadata.ConfigBroker || r.Name != "" && !p.registered(r.Name) {
			continue
		}
		for key, value := range configs {
			if p.config.HasPlaceholder(key, value) || configs["config.providers"] != "" && strings.Contains(value, "${") {
				settings = append(settings, brokerSetting(r, key))
			}
		}
	}
	slices.Sort(settings)
	return settings
}

func (p *Plan) registered(broker string) bool {
	id, err := strconv.ParseInt(broker, 10, 32)
	_, found := p.State.Brokers[int32(id)]
	return err == nil && found
}

func brokerSetting(r metadata.ConfigResource, key string) string {
	if r.Name == "" {
		return "all brokers: " + key
	}
	return "broker " + r.Name + ": " + key
}
