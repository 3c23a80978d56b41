package balance

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
)

// Likeness compares the listeners, the topic defaults and the common settings of brokers. A leader applies its own defaults to all
// replicas, only clients of its own listeners reach it, and it serves them with its own authorizer and its own bucket. So a broker
// gets a replica or a leadership only if it is like the partition's brokers. MayReplaceInTopic has the exceptions.
//
// If those differ among themselves, the standard is the one that is closest to the last Agreement. Brokers that were started with the
// wrong file thus set no standard, however many they are, and however many replicas they get. Only among equally close ones, the
// settings with the most replicas in the cluster count. A broker that does not report its defaults may get any replica. If none of a
// partition's brokers reports them, the standard of the whole cluster applies.
type Likeness struct {
	brokers map[int32]*traits
	ids     []int32
	// uniform says that no two brokers differ.
	uniform bool
}

// traits are the listeners, the topic defaults and the common settings of a broker. Each is nil if it is unknown.
type traits [3]*trait

// trait is what some brokers have in common.
type trait struct {
	values map[string]string
	// replicas counts the replicas on these brokers.
	replicas int
	// running says that one of these brokers is running. distance counts the names in which they differ from the Agreement.
	running  bool
	distance int
	// agreed says that the values are exactly those of the Agreement.
	agreed bool
	// lacks has what a broker with this trait lacks of another trait, for the traits that it is not like.
	lacks map[*trait]difference
}

// difference has the names that differ, in order.
type difference []string

// The indexes of traits.
const (
	listeners = iota
	topicDefaults
	commonSettings
)

// Agreement has the listeners, the topic defaults and the common settings that all brokers last had. Each is nil if they never agreed.
type Agreement [len(traits{})]map[string]string

func (b *Broker) settings() Agreement {
	return Agreement{listeners: b.Listeners, topicDefaults: b.TopicDefaults, commonSettings: b.CommonSettings}
}

// Renewed returns the agreement with what all the brokers have now. A broker whose settings are unknown agrees to nothing.
func (a Agreement) Renewed(brokers []Broker) Agreement {
	for kind := 0; kind < len(a) && len(brokers) > 0; kind++ {
		first := brokers[0].settings()[kind]
		if len(first) > 0 && !slices.ContainsFunc(brokers[1:], func(b Broker) bool { return !maps.Equal(b.settings()[kind], first) }) {
			a[kind] = first
		}
	}
	return a
}

// Equal says whether two agreements have the same settings.
func (a Agreement) Equal(other Agreement) bool { return slices.EqualFunc(a[:], other[:], maps.Equal) }

// NewLikeness takes the Listeners, the TopicDefaults and the CommonSettings of brokers. replicas returns how many replicas a broker has.
func NewLikeness(brokers []Broker, agreed Agreement, replicas func(broker int32) int) *Likeness {
	l := &Likeness{brokers: map[int32]*traits{}, uniform: true}
	var known [len(traits{})][]*trait
	for i := range brokers {
		b, own := &brokers[i], &traits{}
		l.brokers[b.ID], l.ids = own, append(l.ids, b.ID)
		for kind, values := range b.settings() {
			if len(values) == 0 {
				continue
			}
			at := slices.IndexFunc(known[kind], func(t *trait) bool { return maps.Equal(t.values, values) })
			if at < 0 {
				at, known[kind] = len(known[kind]), append(known[kind], &trait{values: values, lacks: map[*trait]difference{}})
			}
			own[kind] = known[kind][at]
			own[kind].replicas += replicas(b.ID)
			own[kind].running = own[kind].running || !b.Stopped
		}
	}
	for kind, all := range known {
		for _, t := range all {
			t.distance = len(t.compare(&trait{values: agreed[kind]}, kind))
			t.agreed = maps.Equal(t.values, agreed[kind])
			if !t.running || t.replicas == 0 { // the cluster has moved on from these settings, or has yet to use them
				t.distance = math.MaxInt
			}
			for _, standard := range all {
				if d := t.compare(standard, kind); len(d) > 0 {
					t.lacks[standard], l.uniform = d, false
				}
			}
		}
	}
	return l
}

// compare allows further listeners, and settings that only one of two brokers reports.
func (t *trait) compare(standard *trait, kind int) (d difference) {
	if t == standard {
		return nil
	}
	for name, want := range standard.values {
		if value, has := t.values[name]; value != want && (has || kind == listeners) {
			d = append(d, name)
		}
	}
	slices.Sort(d)
	return d
}

func (t *trait) outranks(other *trait) bool {
	return t.distance < other.distance || t.distance == other.distance && t.replicas > other.replicas
}

// standard returns the broker that sets the standard for one kind of trait among some brokers, or else among all. The trait is nil if
// none is known.
func (l *Likeness) standard(among []int32, kind int) (broker int32, best *trait) {
	if broker, best = l.highestRanked(among, kind); best == nil {
		return l.highestRanked(l.ids, kind)
	}
	return broker, best
}

func (l *Likeness) highestRanked(among []int32, kind int) (broker int32, best *trait) {
	for _, id := range among {
		if own := l.brokers[id]; own != nil && own[kind] != nil && (best == nil || own[kind].outranks(best)) {
			broker, best = id, own[kind]
		}
	}
	return broker, best
}

func (l *Likeness) lacks(broker int32, among []int32, kind int) difference {
	own := l.brokers[broker]
	if l.uniform || own == nil || own[kind] == nil {
		return nil
	}
	_, standard := l.standard(among, kind)
	return own[kind].lacks[standard]
}

// Suits says whether a broker is like the brokers that have the replicas of a partition.
func (l *Likeness) Suits(broker int32, replicas []int32) bool {
	for kind := 0; !l.uniform && kind < len(traits{}); kind++ {
		if l.lacks(broker, replicas, kind) != nil {
			return false
		}
	}
	return true
}

// SuitsInternalTopic is Suits without the topic defaults. An internal topic sets what matters to it, so they are no reason to leave it
// with too few replicas.
func (l *Likeness) SuitsInternalTopic(broker int32, replicas []int32) bool {
	return l.lacks(broker, replicas, listeners) == nil && l.lacks(broker, replicas, commonSettings) == nil
}

// tuningDefaults are the topic settings that can neither lose records nor shut clients out. Any other setting might.
var tuningDefaults = []string{
	"segment.bytes", "segment.ms", "segment.jitter.ms", "segment.index.bytes", "index.interval.bytes", "preallocate", "file.delete.delay.ms",
	"min.cleanable.dirty.ratio", "compression.gzip.level", "compression.lz4.level", "compression.zstd.level",
}

// MayReplaceInTopic says whether a broker may take over a replica that has to leave, because its differences do the topic no harm.
// topicConfigs are the topic's own settings, for which no default matters. A listener may be missing while it is being added to the
// cluster: if both brokers still have the agreed listeners, no client loses a replica that it could reach.
func (l *Likeness) MayReplaceInTopic(broker, leaving int32, replicas []int32, topicConfigs map[string]string) bool {
	own, former := l.brokers[broker], l.brokers[leaving]
	if own == nil {
		return false
	}
	keepsClients := l.lacks(broker, replicas, listeners) == nil || former != nil && own[listeners].agreed && own[listeners] == former[listeners]
	matters := func(name string) bool {
		_, overridden := topicConfigs[name]
		return !overridden && !slices.Contains(tuningDefaults, name)
	}
	return keepsClients && l.lacks(broker, replicas, commonSettings) == nil && !slices.ContainsFunc(l.lacks(broker, replicas, topicDefaults), matters)
}

// Mixed says whether the brokers of a partition differ among themselves.
func (l *Likeness) Mixed(replicas []int32) bool {
	return !l.uniform && slices.ContainsFunc(replicas, func(id int32) bool { return !l.Suits(id, replicas) })
}

// describe says in sentences how a broker differs from some others. It is empty if the broker suits them.
func (l *Likeness) describe(broker int32, among []int32) string {
	var sentences []string
	if d := l.lacks(broker, among, listeners); d != nil {
		id, standard := l.standard(among, listeners)
		sentences = append(sentences, fmt.Sprintf("Broker %d lacks listeners of broker %d: %s.", broker, id,
			d.list(func(name string) string { return name + " (" + standard.values[name] + ")" })))
	}
	for kind, what := range [...]string{topicDefaults: "topic defaults", commonSettings: "settings"} {
		if d := l.lacks(broker, among, kind); d != nil && kind != listeners {
			id, standard := l.standard(among, kind)
			own := l.brokers[broker][kind]
			sentences = append(sentences, fmt.Sprintf("Broker %d has other %s than broker %d: %s.", broker, what, id,
				d.list(func(name string) string {
					return name + " is " + own.values[name] + " instead of " + standard.values[name]
				})))
		}
	}
	return strings.Join(sentences, " ")
}

func (d difference) list(describe func(name string) string) string {
	texts := make([]string, len(d))
	for i, name := range d {
		texts[i] = describe(name)
	}
	return strings.Join(texts, ", ")
}

// Difference is a broker that is unlike the cluster's standard; see Likeness.
type Difference struct {
	Broker int32 `json:"broker"`
	// Listeners and TopicDefaults have the names of the listeners that the broker lacks, and of the topic settings that differ.
	Listeners     []string `json:"listeners,omitempty"`
	TopicDefaults []string `json:"topicDefaults,omitempty"`
	// Settings has the names of the broker settings for the authorizer, the bucket and the coordinators that differ.
	Settings []string `json:"settings,omitempty"`
	// Message says in sentences what differs, and what to do.
	Message string `json:"message"`
}

// Differences lists the brokers that are unlike the cluster's standard.
func (l *Likeness) Differences() (all []Difference) {
	for _, id := range l.ids {
		if !l.Suits(id, l.ids) {
			all = append(all, Difference{
				Broker: id, Listeners: l.lacks(id, l.ids, listeners), TopicDefaults: l.lacks(id, l.ids, topicDefaults), Settings: l.lacks(id, l.ids, commonSettings),
				Message: l.describe(id, l.ids) + " The balancer avoids the broker, but a failover can make it a leader. " +
					"Give all brokers the same settings.",
			})
		}
	}
	return all
}

// suits says whether a broker may get a replica or the leadership of a partition.
func (p *planner) suits(b *broker, t *part) bool { return p.settingsComparison.Suits(b.ID, t.Replicas) }
