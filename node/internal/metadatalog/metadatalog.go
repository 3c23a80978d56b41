// Package metadatalog logs how the cluster's metadata changes. It compares images, so it covers every source of a change: Kafka's APIs,
// the console, links, the balancer and the controller itself. Only the active controller logs, so each change has one line in the cluster.
package metadatalog

import (
	"context"
	"fmt"
	"maps"
	"net"
	"slices"
	"time"

	"github.com/rs/zerolog"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/internal/backoff"
	"github.com/gregor-broker/gregor/internal/loglimit"
	"github.com/gregor-broker/gregor/internal/text"
	"github.com/gregor-broker/gregor/metadata"
)

// Cluster is what this package needs of a controller.Controller.
type Cluster interface {
	Image() *metadata.Image
	Await(ctx context.Context, done func(*metadata.Image) bool) error
}

const (
	// sumTime is how long changes of partitions are collected, because a failover takes many writes.
	sumTime = time.Second
	// pausePerEntry keeps the comparison of all ACLs, users or quotas to a small share of a core while a script adds thousands.
	pausePerEntry = 20 * time.Microsecond
)

type logger struct {
	log        zerolog.Logger
	partitions partitionChanges
}

// Run logs the changes after the image old, until ctx ends.
func Run(ctx context.Context, cluster Cluster, old *metadata.Image, nodeID int32, log zerolog.Logger) {
	l := &logger{log: loglimit.WithInfo(log)}
	defer l.partitions.flush(l.log)
	// wait ends when the collected changes of partitions are due.
	wait, cancel := ctx, context.CancelFunc(func() {})
	defer func() { cancel() }()
	for running := true; running; {
		last := old
		err := cluster.Await(wait, func(img *metadata.Image) bool { return img != last })
		running = ctx.Err() == nil && (err == nil || wait.Err() != nil)
		img := cluster.Image()
		if img.ControllerID() == nodeID || img.ControllerID() < 0 && old.ControllerID() == nodeID {
			l.compare(old, img)
			if entries := l.compareAccess(old, img); entries > 0 {
				_ = backoff.Sleep(ctx, time.Duration(entries)*pausePerEntry) // the next round sees that ctx has ended
			}
		}
		old = img
		if wait.Err() != nil {
			l.partitions.flush(l.log)
			wait = ctx
		} else if wait == ctx && l.partitions.pending() {
			wait, cancel = sumUp(ctx)
		}
	}
}

func sumUp(ctx context.Context) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, sumTime)
}

var resourceNames = map[metadata.ConfigType]string{
	metadata.ConfigTopic: "topic", metadata.ConfigBroker: "broker", metadata.ConfigGroup: "group", metadata.ConfigClientMetrics: "client-metrics",
}

func (l *logger) compare(old, img *metadata.Image) {
	delta := metadata.Diff(old, img)
	// A single broker says itself that it starts or stops, and takes all partitions with it.
	alone := len(old.Brokers()) == 1 && len(img.Brokers()) == 1 && img.Brokers()[0].ID == max(img.ControllerID(), old.ControllerID())
	for _, id := range delta.Brokers {
		if !alone {
			l.broker(id, old, img)
		}
	}
	for _, t := range delta.Topics {
		if l.topic(t); !alone {
			l.partitions.add(t)
		}
	}
	for _, r := range delta.Configs {
		l.settings(r, old.Config(r), img.Config(r))
	}
	if changes := differences(old.Features(), img.Features(), nil); changes != nil {
		l.log.Info().Strs("changes", changes).Msg("changed features")
	}
}

func (l *logger) topic(t metadata.TopicDelta) {
	switch {
	case t.New == nil:
		l.log.Info().Str("topic", t.Old.Name).Str("id", metadata.FormatID(t.Old.ID)).Int("partitions", len(t.Old.Partitions)).Msg("deleted a topic")
	case t.Old == nil:
		line := l.log.Info().Str("topic", t.New.Name).Str("id", metadata.FormatID(t.New.ID)).Int("partitions", len(t.New.Partitions))
		if len(t.New.Partitions) > 0 {
			line.Int("replicas", len(t.New.Partitions[0].Replicas))
		}
		line.Strs("settings", differences(nil, t.New.Configs, isSecret(metadata.ConfigTopic))).Msg("created a topic")
	default:
		if was, is := len(t.Old.Partitions), len(t.New.Partitions); was != is {
			l.log.Info().Str("topic", t.New.Name).Int("was", was).Int("partitions", is).Msg("added partitions")
		}
		if t.ConfigsChanged {
			l.settings(metadata.ConfigResource{Type: metadata.ConfigTopic, Name: t.New.Name}, t.Old.Configs, t.New.Configs)
		}
	}
}

func (l *logger) settings(r metadata.ConfigResource, was, is map[string]string) {
	name := text.Clip(r.Name)
	if name == "" {
		name = "(default)"
	}
	if changes := differences(was, is, isSecret(r.Type)); changes != nil {
		l.log.Info().Str("type", resourceNames[r.Type]).Str("name", name).Strs("changes", changes).Msg("changed settings")
	}
}

// isSecret follows DescribeConfigs: a key that gregor does not know may hold a password.
func isSecret(kind metadata.ConfigType) func(key string) bool {
	return func(key string) bool {
		var k *config.Key
		switch kind {
		case metadata.ConfigTopic:
			k = config.TopicKey(key)
		case metadata.ConfigBroker:
			k = config.BrokerKeyFor(key)
		default:
			k = config.EntityKey(resourceNames[kind], key)
		}
		return k == nil || k.Sensitive()
	}
}

// differences returns texts such as "retention.ms: (unset) -> 1000", in order. secret may be nil.
func differences[V comparable](was, is map[string]V, secret func(key string) bool) (changes []string) {
	show := func(values map[string]V, key string) string {
		value, set := values[key]
		switch {
		case !set:
			return "(unset)"
		case secret != nil && secret(key):
			return "(hidden)"
		}
		return text.Clip(fmt.Sprint(value))
	}
	for _, key := range changedKeys(was, is) {
		changes = append(changes, fmt.Sprintf("%s: %s -> %s", text.Clip(key), show(was, key), show(is, key)))
	}
	return changes
}

func changedKeys[V comparable](was, is map[string]V) []string {
	changed := map[string]bool{}
	for _, pair := range [][2]map[string]V{{was, is}, {is, was}} {
		for key, value := range pair[0] {
			if other, set := pair[1][key]; !set || other != value {
				changed[key] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(changed))
}

func (l *logger) broker(id int32, old, img *metadata.Image) {
	was, is := old.Broker(id), img.Broker(id)
	if hasRegistered(was, is) {
		var addresses []string
		for _, e := range is.Endpoints {
			addresses = append(addresses, e.Listener+"://"+net.JoinHostPort(e.Host, fmt.Sprint(e.Port)))
		}
		l.log.Info().Int32("broker", id).Strs("advertised", addresses).Str("rack", is.Rack).Str("state", stateOf(is)).Msg("a broker registered")
		l.warnOfSharedAddresses(is, old, img)
	} else if stateOf(was) != stateOf(is) {
		l.log.Info().Int32("broker", id).Str("was", stateOf(was)).Str("state", stateOf(is)).Msg("the state of a broker changed")
	}
}

func hasRegistered(was, is *metadata.Broker) bool {
	return is != nil && (was == nil || was.Incarnation != is.Incarnation)
}

// isRunning includes a broker that is still fenced because it loads its logs.
func isRunning(img *metadata.Image, b *metadata.Broker) bool {
	incarnation, alive := img.Alive(b.ID)
	return alive && incarnation == b.Incarnation && !b.Failed
}

// warnOfSharedAddresses names each running broker that advertises an address of a broker that has just registered.
func (l *logger) warnOfSharedAddresses(registered *metadata.Broker, old, img *metadata.Image) {
	isShared := func(e metadata.Endpoint) bool { return slices.Contains(registered.Endpoints, e) }
	for _, other := range img.Brokers() {
		if other.ID == registered.ID || !isRunning(img, other) || !slices.ContainsFunc(other.Endpoints, isShared) {
			continue
		}
		// If one image has both registrations, warn only once, at the higher id.
		if other.ID > registered.ID && isRunning(img, registered) && hasRegistered(old.Broker(other.ID), other) {
			continue
		}
		l.log.Warn().Ints32("brokers", []int32{other.ID, registered.ID}).Msg("two brokers advertise the same address; correct advertised.listeners")
	}
}

func stateOf(b *metadata.Broker) string {
	switch {
	case b == nil:
		return "unregistered"
	case b.Failed:
		return "failed"
	case b.Fenced:
		return "fenced"
	case b.ShuttingDown:
		return "shutting down"
	case b.Degradation() != metadata.Healthy:
		return "degraded: " + string(b.Degradation())
	}
	return "active"
}
