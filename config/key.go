package config

import (
	"cmp"
	"sort"
	"strings"

	"github.com/gregor-broker/gregor/internal/topicrule"
)

// Type is the type of a key's value, numbered as in DescribeConfigs responses.
type Type int8

// The types of Kafka's configuration definitions.
const (
	TypeUnknown  Type = 0
	TypeBoolean  Type = 1
	TypeString   Type = 2
	TypeInt      Type = 3
	TypeShort    Type = 4
	TypeLong     Type = 5
	TypeDouble   Type = 6
	TypeList     Type = 7
	TypeClass    Type = 8
	TypePassword Type = 9
)

var typeNames = [...]string{"UNKNOWN", "BOOLEAN", "STRING", "INT", "SHORT", "LONG", "DOUBLE", "LIST", "CLASS", "PASSWORD"}

// String is Kafka's name of the type, e.g. "BOOLEAN".
func (t Type) String() string {
	if t < 0 || int(t) >= len(typeNames) {
		return typeNames[0]
	}
	return typeNames[t]
}

// Mode says whether a broker key can be changed dynamically, and for which brokers (KIP-226).
type Mode int8

// The modes of change.
const (
	ReadOnly    Mode = iota // only in the file, at the next start
	PerBroker               // for one broker at a time
	ClusterWide             // for one broker, or as the default of all
)

// String is the mode's name in Kafka's documentation, e.g. "cluster-wide".
func (m Mode) String() string {
	return [...]string{"read-only", "per-broker", "cluster-wide"}[m]
}

// Key describes one configuration key.
type Key struct {
	// Entity is the kind of resource for keys that are neither the broker's
	// nor a topic's: group, client-metrics, quota-user, ...
	Entity string
	Name   string
	Type   Type
	// Default is the default value as text. It does not apply if Null is true.
	Default string
	Null    bool
	// KafkaDefault is Kafka's default if gregor's default differs, or "(required)" if Kafka has no default.
	KafkaDefault string
	Mode         Mode
	// Internal keys are accepted but not shown.
	Internal bool
	// Own marks a key that Kafka does not have.
	Own bool
	// Tier is 1 for a key that has an effect. Other keys are accepted and described, but ignored: tier 2 is for
	// features that are not implemented, 3 for Kafka's tiered storage plug-ins and threads, and 4 for keys that have no meaning in gregor.
	Tier int
	// Since is the first release that has the key, such as 9 for 0.9.0, or 0 for an earlier release. A cluster stores the key only
	// while no node is older.
	Since int
	// Synonyms of a topic key are the broker keys that set its default, in order of precedence.
	Synonyms []string
	// Doc is the text that DescribeConfigs returns. For Kafka's keys it is Kafka's text.
	Doc         string
	description string
	valid       validator
}

// Description is the text for the manual: Doc, or a replacement if Doc does not fit gregor.
func (k *Key) Description() string { return cmp.Or(k.description, k.Doc) }

// Sensitive reports whether the value is a secret that must not be shown.
func (k *Key) Sensitive() bool { return k.Type == TypePassword || k.Type == TypeUnknown }

// BrokerKeys returns every broker key, sorted by name. The slice is shared and
// must not be changed.
func BrokerKeys() []Key { return brokerKeys }

// TopicKeys returns every topic key, sorted by name. The slice is shared and
// must not be changed.
func TopicKeys() []Key { return topicKeys }

// EntityKeys returns the keys of an entity ("group", "client-metrics", ...),
// sorted by name. The slice is shared and must not be changed.
func EntityKeys(entity string) []Key {
	lo := sort.Search(len(entityKeys), func(i int) bool { return entityKeys[i].Entity >= entity })
	hi := sort.Search(len(entityKeys), func(i int) bool { return entityKeys[i].Entity > entity })
	return entityKeys[lo:hi]
}

// BrokerKey returns the broker key of that name, or nil.
func BrokerKey(name string) *Key { return find(brokerKeys, name) }

// BrokerKeyFor is like BrokerKey, but also resolves a listener.name... key to the key that it overrides, and
// knows the replication throttles and the topic rules, which can only be set dynamically. It returns nil for an unknown name.
func BrokerKeyFor(name string) *Key {
	if k := BrokerKey(name); k != nil {
		return k
	}
	if topicrule.IsKey(name) {
		return &Key{Name: name, Type: TypeString, Mode: ClusterWide, Own: true, Tier: 1, Doc: "A rule that limits or protects topics."}
	}
	if base, _, ok := listenerKey(name); ok {
		return BrokerKey(base)
	}
	if k := EntityKey("quota-broker", name); k != nil && k.Mode != ReadOnly {
		return k
	}
	return nil
}

// TopicKey returns the topic key of that name, or nil.
func TopicKey(name string) *Key { return find(topicKeys, name) }

// EntityKey returns a key of an entity, or nil.
func EntityKey(entity, name string) *Key { return find(EntityKeys(entity), name) }

func find(keys []Key, name string) *Key {
	if i := index(keys, name); i >= 0 {
		return &keys[i]
	}
	return nil
}

func index(keys []Key, name string) int {
	i, ok := sort.Find(len(keys), func(i int) int { return strings.Compare(name, keys[i].Name) })
	if !ok {
		return -1
	}
	return i
}

// brokerSynonyms lists for a broker key the keys that it is read from, itself
// among them, the strongest first (Kafka's DynamicBrokerConfig).
func brokerSynonyms(name string) []string {
	switch name {
	case "log.roll.ms", "log.roll.hours":
		return []string{"log.roll.ms", "log.roll.hours"}
	case "log.roll.jitter.ms", "log.roll.jitter.hours":
		return []string{"log.roll.jitter.ms", "log.roll.jitter.hours"}
	case "log.flush.interval.ms":
		return []string{"log.flush.interval.ms", "log.flush.scheduler.interval.ms"}
	case "log.retention.ms", "log.retention.minutes", "log.retention.hours":
		return []string{"log.retention.ms", "log.retention.minutes", "log.retention.hours"}
	}
	if base, _, ok := listenerKey(name); ok {
		return []string{name, base}
	}
	return []string{name}
}

// listenerKey splits listener.name.<listener>.[<mechanism>.]<key> and returns
// the broker key it overrides.
func listenerKey(name string) (base, listener string, ok bool) {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	if !ok {
		return "", "", false
	}
	listener, base, ok = strings.Cut(rest, ".")
	if !ok || listener == "" {
		return "", "", false
	}
	if BrokerKey(base) != nil {
		return base, listener, true
	}
	// The mechanism comes in small letters and may hold a dash, never a dot.
	if _, after, ok := strings.Cut(base, "."); ok && mechanismKey(after) {
		return after, listener, true
	}
	return "", "", false
}

// mechanismKey tells the keys that can be set per SASL mechanism of a listener.
func mechanismKey(name string) bool {
	switch name {
	case "sasl.jaas.config", "sasl.login.class", "sasl.login.callback.handler.class",
		"sasl.server.callback.handler.class", "connections.max.reauth.ms":
		return true
	}
	return strings.HasPrefix(name, "sasl.oauthbearer.")
}
