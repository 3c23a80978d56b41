package cli

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Properties are those of Kafka's clients.
type Properties map[string]string

// Load reads a file of properties and resolves its config.providers; none for an empty path. It trims the values of client
// properties other than passwords, and warns of keys that seem misspelt.
func (s *Session) Load(path string) (Properties, error) {
	props, err := s.LoadVerbatim(path)
	if err != nil {
		return nil, err
	}
	s.tidy(path, props)
	return s.resolve(props)
}

// LoadVerbatim is Load for values that are sent to a broker: placeholders stay as they are.
func (s *Session) LoadVerbatim(path string) (Properties, error) {
	if path == "" {
		return Properties{}, nil
	}
	props, err := s.Properties(path)
	return maps.Clone(Properties(props)), err
}

// Millis is a property in milliseconds.
func (p Properties) Millis(key string, otherwise time.Duration) (time.Duration, error) {
	n, err := p.Number(key, otherwise.Milliseconds())
	return time.Duration(n) * time.Millisecond, err
}

// Number is an integral property.
func (p Properties) Number(key string, otherwise int64) (int64, error) {
	text := strings.TrimSpace(p[key])
	if text == "" {
		return otherwise, nil
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil {
		return 0, fmt.Errorf("Invalid value %s for configuration %s: Not a number of type LONG", text, key)
	}
	return n, nil
}

// effectiveKeys are the properties that the commands read, beside those under effectivePrefixes.
var (
	effectiveKeys = strings.Fields(`bootstrap.servers metadata.broker.list client.id client.rack security.protocol
		acks batch.size compression.type delivery.timeout.ms enable.idempotence linger.ms max.request.size partitioner partitioner.class
		auto.commit.interval.ms auto.offset.reset enable.auto.commit fetch.max.bytes fetch.max.wait.ms fetch.min.bytes
		group.id group.instance.id group.protocol group.remote.assignor heartbeat.interval.ms isolation.level
		max.partition.fetch.bytes partition.assignment.strategy session.timeout.ms
		schema.registry.url basic.auth.credentials.source basic.auth.user.info max.retries`)
	effectivePrefixes = []string{"ssl.", "sasl.", "schema.registry.ssl.", "schema.registry.basic.auth.", "https.ca.", "bearer.auth.", "schema.registry.bearer.auth."}
)

// HasEffect says whether connections, producers or readers look at a property.
func HasEffect(key string) bool {
	return slices.Contains(effectiveKeys, key) || slices.ContainsFunc(effectivePrefixes, func(p string) bool { return strings.HasPrefix(key, p) })
}
