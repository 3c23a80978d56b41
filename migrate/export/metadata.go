package export

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/kraft"
	"github.com/gregor-broker/gregor/migrate/export/properties"
	"github.com/gregor-broker/gregor/storage"
)

// This file converts gregor's metadata to Kafka's.

func (p *plan) convertFeatures() {
	for name, level := range p.img.Features() {
		// With ELR, the brokers' first registrations would count as unclean shutdowns, and empty every ISR.
		if name != featureELR {
			p.state.Features[name] = min(level, p.release.Features[name])
		}
		if level > p.release.Features[name] && name != featureMetadata {
			p.leftOut = append(p.leftOut, fmt.Sprintf("%s=%d (feature)", name, level))
		}
	}
}

func (p *plan) convertConfigs() {
	for _, t := range p.img.Topics() {
		p.convertConfig(metadata.ConfigResource{Type: metadata.ConfigTopic, Name: t.Name}, "topic", func(name string) bool {
			return properties.LeavesOut(config.TopicKey(name))
		})
		if t.DeliveryDelayMs() > 0 {
			p.warnOfDelay(t)
		}
	}
	for _, r := range p.img.ConfigResources(metadata.ConfigBroker) {
		p.convertConfig(r, "broker", func(name string) bool {
			return properties.LeavesOut(properties.BrokerKey(name, p.img.Config(r)[name]))
		})
	}
	for _, r := range p.img.ConfigResources(metadata.ConfigGroup) {
		p.convertConfig(r, "group", func(name string) bool {
			return p.release.Features[featureGroup] == 0 || properties.LeavesOut(config.EntityKey("group", name))
		})
	}
	for _, r := range p.img.ConfigResources(metadata.ConfigClientMetrics) {
		p.state.Configs[r] = p.img.Config(r)
	}
}

func (p *plan) warnOfDelay(t *metadata.Topic) {
	p.warn("Kafka has no %s, so it delivers the waiting records of the topic %s at once, and all new records too. Its retention counts from "+
		"the append, so make sure that retention.ms is longer than the delay of %d ms.", config.DeliveryDelayKey, t.Name, t.DeliveryDelayMs())
}

func (p *plan) convertConfig(r metadata.ConfigResource, kind string, leavesOut func(name string) bool) {
	owner := fmt.Sprintf("%s %q", kind, r.Name)
	if r.Name == "" {
		owner = "all brokers"
	}
	p.state.Configs[r] = map[string]string{}
	for name, value := range p.img.Config(r) {
		if !leavesOut(name) {
			p.state.Configs[r][name] = value
			continue
		}
		p.leftOut = append(p.leftOut, fmt.Sprintf("%s (%s)", name, owner))
		if warning := properties.LostProtection(name, value); warning != "" {
			p.warn("%s", warning)
		}
	}
}

// producerIDMargin skips the ids that were given out after the metadata was stored. Kafka could drop the records of a reused id.
const producerIDMargin = 1 << 20

func (p *plan) convertClients() {
	next, _ := metadata.AllocateProducerIDs(p.img)
	p.state.NextProducerID = max(next, p.img.FirstProducerID()) + producerIDMargin
	for _, id := range p.img.Scram().IDs() {
		p.state.Scram[id] = *p.img.Scram().Get(id)
	}
	for _, t := range p.img.Tokens().All() {
		p.state.Tokens[t.ID] = t
	}
	for _, q := range p.img.Quotas().All() {
		p.state.Quotas[q.Entity] = q.Values
	}
	for _, acl := range p.img.ACLs().All() {
		id := sha256.Sum256(fmt.Appendf(nil, "%#v", acl)) // all nodes must choose the same id
		p.state.ACLs[metadata.ID(id[:16])] = acl
	}
}

// convertTopics gives no partition a leader. Kafka elects the leaders when the brokers register.
func (p *plan) convertTopics() {
	brokers := p.brokers()
	for _, t := range p.img.Topics() {
		topic := &kraft.Topic{Name: t.Name, ID: t.ID, Partitions: map[int32]*metadata.Partition{}}
		for n, old := range t.Partitions {
			e := p.elections[storage.TopicPartition{Topic: t.Name, Partition: int32(n)}]
			next := &metadata.Partition{Replicas: old.Replicas, ISR: e.isr, Leader: metadata.NoLeader, LeaderEpoch: e.epoch + 1}
			if len(e.isr) == 0 || metadata.IsInternal(t.Name) {
				resetISR(next, brokers)
			}
			topic.Partitions[int32(n)] = next
		}
		if metadata.IsInternal(t.Name) {
			levelEpochs(topic)
			maps.DeleteFunc(topic.Partitions, func(n int32, _ *metadata.Partition) bool { return n >= t.Followed() })
		}
		p.state.Topics[t.ID] = topic
	}
}

// resetISR is for a partition whose logs are rewritten or lost. All its exported replicas are equal, and it needs at least
// one replica.
func resetISR(p *metadata.Partition, brokers []int32) {
	p.ISR = slices.DeleteFunc(slices.Clone(p.Replicas), func(id int32) bool { return !slices.Contains(brokers, id) })
	if len(p.ISR) == 0 {
		p.Replicas, p.ISR = brokers[:1], brokers[:1]
	}
}

// levelEpochs gives all partitions the topic's highest leader epoch. That is the coordinator epoch in transaction markers, which must
// not go back when a transactional id moves to another partition.
func levelEpochs(t *kraft.Topic) {
	var highest int32
	for _, p := range t.Partitions {
		highest = max(highest, p.LeaderEpoch)
	}
	for _, p := range t.Partitions {
		p.LeaderEpoch = highest
	}
}
