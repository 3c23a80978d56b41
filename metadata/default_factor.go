package metadata

import (
	"slices"

	"github.com/gregor-broker/gregor/internal/topicrule"
)

// A replication factor that nobody has set is three, or the number of brokers if that is lower. A topic that took this default has
// Topic.DefaultFactor, and the balancer adds its missing replicas when the cluster grows. Only a drain takes them away again.

// FullFactor is the default replication factor in a cluster with enough brokers.
const FullFactor = 3

// DefaultFactorAmong returns the default replication factor of a topic for a number of brokers. If a topic rule allows only a lower
// factor, that is the default.
func (i *Image) DefaultFactorAmong(brokers int, topic string) int {
	highest := max(1, min(brokers, FullFactor))
	for factor := highest; factor > 0; factor-- {
		if len(i.CountViolations(topic, topicrule.ReplicationFactor, 0, factor)) == 0 {
			return factor
		}
	}
	return highest
}

// DefaultFactor returns the default replication factor of a topic in this cluster. Brokers that are down count, so that a restart
// changes nothing.
func (i *Image) DefaultFactor(topic string) int {
	registered, _ := i.countUncordoned()
	return i.DefaultFactorAmong(registered, topic)
}

// writableFactor is DefaultFactor, unless so many brokers are down that new partitions would be below min.insync.replicas. They then
// begin on the running brokers, because with Kafka's default of one replica they would accept writes.
func (i *Image) writableFactor(topic string, minISR int) int {
	factor := i.DefaultFactor(topic)
	if _, active := i.countUncordoned(); active < min(factor, minISR) {
		return i.DefaultFactorAmong(active, topic)
	}
	return factor
}

// FactorOfNewTopics returns the replication factor that a topic would get now from a broker without default.replication.factor.
// minISR is the broker's min.insync.replicas.
func (i *Image) FactorOfNewTopics(minISR int) int {
	if explicit := i.controller.record.DefaultReplicationFactor; explicit > 0 {
		return int(explicit)
	}
	return i.writableFactor("", minISR)
}

func (i *Image) countUncordoned() (registered, active int) {
	for _, b := range i.Brokers() {
		if b.Cordoned {
			continue
		}
		if registered++; b.Active() {
			active++
		}
	}
	return registered, active
}

// FixFactors takes Topic.DefaultFactor from topics whose replication factor an operator has chosen.
func FixFactors(img *Image, topics []ID) (plans []Plan) {
	for _, id := range topics {
		if t := img.TopicByID(id); t != nil && t.DefaultFactor {
			fixed := *t
			fixed.DefaultFactor = false
			plans = append(plans, Plan{Commit: []Change{putTopic(&fixed, int32(len(t.Partitions)), t.Configs, t.Revision)}})
		}
	}
	return plans
}

// InternalTopic is a topic that the brokers create for themselves, with the broker settings that apply to it.
type InternalTopic struct {
	Name, FactorKey string
	// MinISRKey is empty if the topic does not take its min.insync.replicas from a setting of its own.
	MinISRKey string
}

// InternalTopics lists the coordinators' topics and SchemasTopic.
func InternalTopics() []InternalTopic { return slices.Clone(internalTopics) }

var internalTopics = []InternalTopic{
	{OffsetsTopic, "offsets.topic.replication.factor", ""},
	{TransactionsTopic, "transaction.state.log.replication.factor", "transaction.state.log.min.isr"},
	{ShareStateTopic, "share.coordinator.state.topic.replication.factor", "share.coordinator.state.topic.min.isr"},
	{SchemasTopic, "offsets.topic.replication.factor", ""},
}

// InternalSettings are a broker's settings for one of the InternalTopics. A value is 0 if it is not set.
type InternalSettings struct {
	Factor int `json:"factor,omitempty"`
	MinISR int `json:"minIsr,omitempty"`
}

// InternalMinISR is the default of InternalSettings.MinISR, except with two replicas.
const InternalMinISR = 2

// ReadInternalSettings returns the settings by topic. intIfSet returns 0 for a key that is not set.
func ReadInternalSettings(intIfSet func(key string) int) map[string]InternalSettings {
	all := map[string]InternalSettings{}
	for _, t := range internalTopics {
		s := InternalSettings{Factor: intIfSet(t.FactorKey)}
		if t.MinISRKey != "" {
			s.MinISR = intIfSet(t.MinISRKey)
		}
		all[t.Name] = s
	}
	return all
}

// InternalSettings is like TopicDefaults, for Liveness.InternalSettings.
func (i *Image) InternalSettings(broker int32) map[string]InternalSettings {
	if s := i.brokerState(broker); s != nil && s.alive() && s.live.Ready {
		return s.live.InternalSettings
	}
	return nil
}

// InitialFactor returns the replication factor with which one of the InternalTopics is created. An explicit factor yields only on a
// single broker, which would otherwise have no groups, and for SchemasTopic, which takes the brokers that run.
func (s InternalSettings) InitialFactor(img *Image, topic string) int {
	_, active := img.countUncordoned()
	switch {
	case s.Factor == 0:
		return img.DefaultFactor(topic)
	case topic == SchemasTopic:
		return max(1, min(active, s.Factor))
	case len(img.Brokers()) == 1:
		return 1
	}
	return s.Factor
}

// OwnMinISR returns the min.insync.replicas that a topic with an InternalTopic.MinISRKey sets for itself, or 0 for none. With two
// replicas, the default would stop the topic at each restart of a broker, so the cluster's min.insync.replicas applies. That the
// topic then lacks the setting also shows that it is due with the third replica.
func (s InternalSettings) OwnMinISR(factor int) int {
	if s.MinISR > 0 || factor == 2 {
		return s.MinISR
	}
	return InternalMinISR
}
