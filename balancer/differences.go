package balancer

import (
	"maps"
	"slices"
	"time"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/metadata/balance"
)

// differenceLogDelay is how long the brokers' settings must differ before that is logged, because brokers apply a dynamic
// setting one after the other.
const differenceLogDelay = 5 * time.Second

func listenersOf(b *metadata.Broker) map[string]string {
	listeners := make(map[string]string, len(b.Endpoints))
	for _, e := range b.Endpoints {
		listeners[e.Listener] = e.Security
	}
	return listeners
}

// noteSettings keeps what each broker has last reported. The metadata loses that when the broker goes down, and the brokers that
// remain of a partition may be just those that are unlike the others. The report is forgotten once no running broker shares it, because
// a broker that is down misses changes of the settings. A broker between two sessions is not down, and could be given replicas.
func (h *history) noteSettings() {
	for _, b := range h.img.Brokers() {
		_, alive := h.img.Alive(b.ID) // the liveness record goes before the broker is fenced
		if defaults, was := h.img.TopicDefaults(b.ID), h.broker(b.ID); defaults != nil || alive && isUp(b) {
			was.topicDefaults, was.commonSettings = defaults, h.img.CommonSettings(b.ID)
		}
	}
	for _, b := range h.img.Brokers() {
		was := h.broker(b.ID)
		shares := func(other *metadata.Broker) bool {
			return maps.Equal(was.topicDefaults, h.img.TopicDefaults(other.ID)) && maps.Equal(was.commonSettings, h.img.CommonSettings(other.ID))
		}
		if was.topicDefaults != nil && !isUp(b) && h.img.TopicDefaults(b.ID) == nil && !slices.ContainsFunc(h.img.Brokers(), shares) {
			was.topicDefaults, was.commonSettings = nil, nil
		}
	}
}

// noteAgreement renews what all brokers have in common. Before the first topic, the broker that happens to start first must not set the
// standard.
func (h *history) noteAgreement() {
	var brokers []balance.Broker
	inUse := false
	for _, b := range h.img.Brokers() {
		if hasReplicas := h.img.ReplicaCount(b.ID) > 0; hasReplicas || isUp(b) {
			brokers, inUse = append(brokers, h.withTraits(b, balance.Broker{})), inUse || hasReplicas
		}
	}
	if inUse {
		h.agreed = h.agreed.Renewed(brokers)
	}
}

// withTraits adds what balance.Likeness compares. Only the listeners are known of a broker that has been down since this node started.
func (h *history) withTraits(from *metadata.Broker, b balance.Broker) balance.Broker {
	was := h.broker(from.ID)
	b.ID, b.Listeners, b.TopicDefaults, b.CommonSettings = from.ID, listenersOf(from), was.topicDefaults, was.commonSettings
	b.Stopped = !isUp(from)
	return b
}

// compareBrokers compares the brokers once for each image. The differences leave out the brokers that are down, whose files may
// have been mended.
func (h *history) compareBrokers() (*balance.Likeness, []balance.Difference) {
	if h.settingsComparison == nil {
		brokers := make([]balance.Broker, len(h.img.Brokers()))
		for i, b := range h.img.Brokers() {
			brokers[i] = h.withTraits(b, balance.Broker{})
		}
		h.settingsComparison = balance.NewLikeness(brokers, h.agreed, h.img.ReplicaCount)
		h.differences = slices.DeleteFunc(h.settingsComparison.Differences(), func(d balance.Difference) bool { return !isUp(h.img.Broker(d.Broker)) })
	}
	return h.settingsComparison, h.differences
}

// warning is a difference of one broker, and when to log it. due is zero once it is logged.
type warning struct {
	message string
	due     time.Time
}

// warnOfDifferences logs each lasting difference once, and returns when the next one is due, or zero.
func (b *Balancer) warnOfDifferences(now time.Time) (due time.Time) {
	warnings := map[int32]warning{}
	for _, d := range b.permits.differences {
		w := b.warnings[d.Broker]
		if w.message != d.Message {
			w = warning{d.Message, now.Add(differenceLogDelay)}
		}
		if !w.due.IsZero() && !w.due.After(now) {
			w.due = time.Time{}
			b.Log.Warn().Int32("broker", d.Broker).Str("why", d.Message).Msg("a broker is unlike the others")
		}
		warnings[d.Broker], due = w, earliest(due, w.due)
	}
	b.warnings = warnings
	return due
}
