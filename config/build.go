package config

import (
	"errors"
	"fmt"
	"sort"
	"strings"

	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/internal/topicrule"
)

// Line is one assignment in a source.
type Line struct {
	Key, Value string
	// Line is the line number in the source, starting at 1, or 0 if the source has no lines.
	Line int
}

// Source is where assignments come from: a file, the environment, the command
// line. Within a source a later line wins.
type Source struct {
	// Name identifies the source in messages, for example a file's path or "environment".
	Name  string
	Lines []Line
	// Lenient reports a key that looks mistyped as a warning instead of an error. Set it for the environment,
	// which has many variables that are not meant for the broker.
	Lenient bool
}

// Origin says where a value comes from.
type Origin struct {
	// Level is the layer: DefaultConfig, StaticBroker, DynamicDefaultBroker or
	// DynamicBroker.
	Level ConfigSource
	// Source and Line say where a StaticBroker value was set.
	Source string
	Line   int
}

// String returns the origin as it appears in messages, such as "server.properties:12".
func (o Origin) String() string {
	switch o.Level {
	case DynamicBroker:
		return "dynamic (this broker)"
	case DynamicDefaultBroker:
		return "dynamic (all brokers)"
	case StaticBroker:
		if o.Line > 0 {
			return fmt.Sprintf("%s:%d", o.Source, o.Line)
		}
		return o.Source
	}
	return "default"
}

// Warning describes a setting that was accepted but may not have the intended effect.
type Warning struct {
	Origin Origin
	Key    string
	// Text says why, without naming the key.
	Text string
	// Unused marks a Kafka key that has no effect in gregor. Configuration files often have many such keys, so
	// report them together in one line.
	Unused bool
	// Foreign marks a key that neither Kafka nor gregor knows, such as the key of a Kafka plug-in.
	Foreign bool
}

// LineError is an error in one line of a source.
type LineError struct {
	Origin Origin
	Key    string
	Err    error
}

func (e *LineError) Error() string { return e.Origin.String() + ": " + e.Key + ": " + e.Err.Error() }

// Unwrap returns the cause.
func (e *LineError) Unwrap() error { return e.Err }

// ErrUnknownKey is the cause of a LineError for a key that is in none of the tables.
var ErrUnknownKey = errors.New("unknown configuration key")

const staticTopicRule = "a topic rule has no effect in a node's configuration: " +
	"remove the key, and set it for all brokers with gregor kafka-configs, as docs/topic-rules.md describes"

// RackAwareSelector is the only value of replica.selector.class that has an effect.
const RackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"

// setting is one value that was set statically.
type setting struct {
	value  Value
	origin Origin
}

// builder collects what the sources say.
type builder struct {
	set      map[string]setting // by key, also listener.name... keys
	copies   map[string]setting // by target key, from removed keys
	parts    map[string]setting // host.name, port, advertised.*
	warnings []Warning
	warned   map[string]bool
	errs     []error

	zooKeeper           setting
	flushImpliesCaching bool
}

// Build resolves the sources, given in ascending precedence, into Values. It
// reports every bad line at once; the errors in the result are LineErrors that
// name source, line and key.
func Build(sources ...Source) (*Values, []Warning, error) {
	b := &builder{
		set:    make(map[string]setting),
		copies: make(map[string]setting),
		parts:  make(map[string]setting),
		warned: make(map[string]bool),
	}
	for _, s := range sources {
		for _, l := range s.Lines {
			b.line(s, l)
		}
	}
	b.old()
	b.nodeID()
	b.impliedTestDefaults()
	b.impliedWriteCaching()
	b.checkPlaceholders()
	v := newValues(b.set)
	v.zooKeeper = b.zooKeeper
	v.flushImpliesCaching.Store(b.flushImpliesCaching)
	b.errs = append(b.errs, v.check()...)
	if len(b.errs) > 0 {
		return nil, b.warnings, errors.Join(b.errs...)
	}
	return v, b.warnings, nil
}

func (b *builder) line(s Source, l Line) {
	o := Origin{Level: StaticBroker, Source: s.Name, Line: l.Line}
	name := strings.TrimSpace(l.Key)
	k := BrokerKey(name)
	if base, _, ok := listenerKey(name); k == nil && ok {
		k = BrokerKey(base)
		// The names of listeners and mechanisms are written in capitals elsewhere;
		// keep one spelling.
		name = strings.ToLower(name)
	}
	if k == nil {
		b.other(s, o, name, l.Value)
		return
	}
	v, err := b.value(o, name, k, l.Value)
	switch {
	case err != nil:
		b.errs = append(b.errs, &LineError{Origin: o, Key: name, Err: err})
		return
	case v.Null:
		// An empty number is how a file or an environment unsets a key.
		delete(b.set, name)
		return
	}
	if isPath(name) {
		b.paths(o, name, v)
	}
	if name == "replica.selector.class" && v.Raw != "" && v.Raw != RackAwareSelector {
		b.warn(Warning{Origin: o, Key: name, Text: "ignored, so consumers fetch from leaders; the only supported class is " + RackAwareSelector})
	}
	b.set[name] = setting{v, o}
	if k.Tier > 1 {
		b.warn(Warning{Origin: o, Key: name, Text: "accepted, but without effect here", Unused: true})
	}
}

// value reads a value as people write it, with a warning of what they hardly mean. It is
// null where the line leaves the key open.
func (b *builder) value(o Origin, name string, k *Key, text string) (Value, error) {
	raw := tidy(k, text)
	plain, quoted := unquoted(raw)
	free := k.Type == TypeString || k.Type == TypePassword || isPath(name) // quotes may be meant
	if k.Own && strings.HasSuffix(k.Name, ".address") {
		free = false // no address has quotes
	}
	if quoted && !free {
		raw = plain
	}
	if k.Name == "listeners" || k.Name == "advertised.listeners" {
		raw = strings.TrimRight(raw, ", \t") // several containers' scripts leave a comma behind
	}
	if raw == "" && k.Null && k.Type != TypeString && k.Type != TypePassword {
		return Value{Null: true}, nil
	}
	v, err := k.Parse(raw)
	if err != nil && quoted && free {
		if v2, err2 := k.Parse(plain); err2 == nil {
			v, err, free = v2, nil, false
		}
	}
	note := ""
	switch {
	case k.Type == TypePassword:
	case lineComment(raw):
		note = "a comment has a line of its own: what follows # is part of the value"
	case quoted && !free:
		note = "the quotes around the value are left out"
	case quoted && !isPath(name):
		note = "the quotes are part of the value"
	}
	if err != nil {
		if lineComment(raw) && note != "" {
			err = fmt.Errorf("%w (%s)", err, note)
		}
		return v, err
	}
	if note != "" {
		b.warn(Warning{Origin: o, Key: name, Text: note})
	}
	return v, nil
}

// paths warns of directories that are hardly meant.
func (b *builder) paths(o Origin, name string, v Value) {
	dirs := v.list
	if v.list == nil {
		dirs = []string{v.Raw}
	}
	for _, d := range dirs {
		if why := oddPath(d); why != "" {
			b.warn(Warning{Origin: o, Key: name, Text: why})
		}
	}
}

// other deals with a name that is in no table.
func (b *builder) other(s Source, o Origin, name, raw string) {
	if name == zooKeeperKey {
		b.zooKeeper = setting{Value{Raw: raw}, o}
	}
	r := findRemoved(name)
	switch {
	case strings.HasPrefix(name, providersKey+"."): // Providers reads these
	case topicrule.IsMeant(name, raw):
		b.warn(Warning{Origin: o, Key: name, Text: staticTopicRule})
	case r == nil && passedThrough(name):
		b.warn(Warning{Origin: o, Key: name, Text: "accepted, but without effect here", Unused: true})
	case r == nil:
		b.unknown(s, o, name)
	case r.action == "silent" || strings.HasPrefix(raw, "tcp://"):
		// Kubernetes sets KAFKA_PORT=tcp://... for a service named kafka.
	case r.action == "ignore":
		b.warn(Warning{Origin: o, Key: name, Text: "ignored: " + r.note})
	case r.action == "copy":
		for _, to := range r.to {
			v, err := BrokerKey(to).Parse(raw)
			if err != nil {
				b.errs = append(b.errs, &LineError{Origin: o, Key: name, Err: err})
				return
			}
			b.copies[to] = setting{v, o}
		}
		b.warn(Warning{Origin: o, Key: name, Text: r.note + "; use " + strings.Join(r.to, " and ")})
	case r.action == "listener":
		b.parts[name] = setting{Value{Raw: strings.TrimSpace(raw)}, o}
		b.warn(Warning{Origin: o, Key: name, Text: "outdated; " + r.note})
	}
}

// warn keeps one warning per key.
func (b *builder) warn(w Warning) {
	if !b.warned[w.Key] {
		b.warned[w.Key] = true
		b.warnings = append(b.warnings, w)
	}
}

// old lets removed keys set what nobody set under its present name.
func (b *builder) old() {
	for to, s := range b.copies {
		if _, ok := b.set[to]; !ok {
			b.set[to] = s
		}
	}
	b.listenerParts("listeners", "host.name", "port")
	b.listenerParts("advertised.listeners", "advertised.host.name", "advertised.port")
}

func (b *builder) listenerParts(key, hostKey, portKey string) {
	host, hasHost := b.parts[hostKey]
	port, hasPort := b.parts[portKey]
	if _, ok := b.set[key]; ok || !hasHost && !hasPort {
		return
	}
	o := host.origin
	p := port.value.Raw
	if hasPort {
		o = port.origin
	} else {
		p = "9092"
		if bound, ok := b.parts["port"]; ok {
			p = bound.value.Raw
		}
	}
	name := host.value.Raw
	if strings.Contains(name, ":") {
		name = "[" + name + "]"
	}
	v, err := BrokerKey(key).Parse("PLAINTEXT://" + name + ":" + p)
	if err != nil {
		b.errs = append(b.errs, &LineError{Origin: o, Key: portKey, Err: err})
		return
	}
	b.set[key] = setting{v, o}
}

// nodeID lets broker.id stand in for node.id and the other way round, and
// refuses two different ones, as Kafka does. A negative broker.id is how files of
// ZooKeeper's time leave it open.
func (b *builder) nodeID() {
	if broker, ok := b.set["broker.id"]; ok && broker.value.num < 0 {
		delete(b.set, "broker.id")
	}
	node, hasNode := b.set["node.id"]
	broker, hasBroker := b.set["broker.id"]
	switch {
	case hasNode && hasBroker && node.value.num != broker.value.num:
		b.errs = append(b.errs, &LineError{
			Origin: broker.origin, Key: "broker.id",
			Err: errors.New("`node.id` and `broker.id` must be set to the same value. `broker.id` is deprecated, please use `node.id` instead."),
		})
	case hasBroker && !hasNode:
		b.set["node.id"] = broker
	case hasNode && !hasBroker:
		b.set["broker.id"] = node
	}
}

// unknown deals with a name that neither Kafka nor gregor has: a slip of the finger is
// an error, since somebody relies on what it should do. What is far from every known
// key is somebody else's.
func (b *builder) unknown(s Source, o Origin, name string) {
	if near := nearest(name); near != "" {
		err := fmt.Errorf("%w; did you mean %s?", ErrUnknownKey, near)
		if s.Lenient {
			b.warn(Warning{Origin: o, Key: name, Text: err.Error()})
		} else {
			b.errs = append(b.errs, &LineError{Origin: o, Key: name, Err: err})
		}
		return
	}
	w := Warning{Origin: o, Key: name, Text: ErrUnknownKey.Error(), Foreign: true}
	if k := TopicKey(name); k != nil {
		w.Foreign, w.Text = false, "a key of topics, without effect here"
		if len(k.Synonyms) > 0 {
			w.Text += "; " + k.Synonyms[0] + " is the default of all topics"
		}
	}
	b.warn(w)
}

// nearest is the known key that was meant, "" where none is near. The shorter the
// name, the fewer letters may be wrong.
func nearest(name string) string {
	plain, prefix := text.PlainName(name), ""
	if parts := strings.SplitN(plain, ".", 4); len(parts) == 4 && strings.HasPrefix(plain, "listener.name.") {
		prefix, plain = strings.Join(parts[:3], ".")+".", parts[3]
	}
	best, dist := "", min(3, len(plain)/4)+1
	for i := range brokerKeys {
		if lowest := strings.ReplaceAll(brokerKeys[i].Name, ".max.", ".min."); lowest == plain && lowest != brokerKeys[i].Name {
			continue // nobody confuses these by a slip; consumers have such a key
		}
		if d := text.Distance(plain, brokerKeys[i].Name, dist); d < dist {
			best, dist = brokerKeys[i].Name, d
		}
	}
	if best != "" {
		best = prefix + best
	}
	return best
}

func sortedKeys[V any](m map[string]V) []string {
	names := make([]string, 0, len(m))
	for n := range m {
		names = append(names, n)
	}
	sort.Strings(names)
	return names
}
