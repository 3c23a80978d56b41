package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/cli"
)

func describeConfigs(ctx context.Context, c *call, admin *cli.Admin, t *target) error {
	e := t.first()
	switch e.kind {
	case "users", "clients", "ips":
		return describeQuotas(ctx, c, admin, t)
	}
	var entities []entity
	if len(t.names) > 0 {
		entities = []entity{e}
	}
	if len(t.names) == 0 || !c.has("all") {
		all, err := entitiesOf(ctx, admin, e.kind)
		if err != nil {
			return err
		}
		if len(t.names) > 0 && !slices.Contains(all, e) {
			fmt.Fprintf(c.Out, "The %s '%s' doesn't exist and doesn't have dynamic config.\n", e.singular(), e.name)
			return nil
		}
		if len(t.names) == 0 {
			entities = all
		}
	}
	if len(entities) == 0 {
		return nil
	}
	found, err := entityConfigs(ctx, admin, entities)
	if err != nil {
		return err
	}
	for _, e := range entities {
		which := "Dynamic"
		if c.has("all") {
			which = "All"
		}
		if e.name == "" {
			fmt.Fprintf(c.Out, "Default configs for %s in the cluster are:\n", e.kind)
		} else {
			fmt.Fprintf(c.Out, "%s configs for %s %s are:\n", which, e.singular(), e.name)
		}
		for _, f := range found[e] {
			if c.has("all") || f.Source == e.source() {
				fmt.Fprintf(c.Out, "  %s=%s sensitive=%t synonyms={%s}\n", f.Name, orNull(f.Value), f.IsSensitive, synonyms(f.ConfigSynonyms))
			}
		}
	}
	return nil
}

func synonyms(all []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym) string {
	var out []string
	for _, s := range all {
		out = append(out, sources[s.Source]+":"+s.Name+"="+orNull(s.Value))
	}
	return strings.Join(out, ", ")
}

// sources are the names that Kafka's clients have for the layers of configuration.
var sources = map[kmsg.ConfigSource]string{
	kmsg.ConfigSourceDynamicTopicConfig:         "DYNAMIC_TOPIC_CONFIG",
	kmsg.ConfigSourceDynamicBrokerConfig:        "DYNAMIC_BROKER_CONFIG",
	kmsg.ConfigSourceDynamicDefaultBrokerConfig: "DYNAMIC_DEFAULT_BROKER_CONFIG",
	kmsg.ConfigSourceStaticBrokerConfig:         "STATIC_BROKER_CONFIG",
	kmsg.ConfigSourceDefaultConfig:              "DEFAULT_CONFIG",
	kmsg.ConfigSourceDynamicBrokerLoggerConfig:  "DYNAMIC_BROKER_LOGGER_CONFIG",
	clientMetricsSource:                         "DYNAMIC_CLIENT_METRICS_CONFIG",
	groupSource:                                 "DYNAMIC_GROUP_CONFIG",
}

// Layers that kmsg has no names for.
const (
	clientMetricsSource kmsg.ConfigSource = 7
	groupSource         kmsg.ConfigSource = 8
)

// source is the layer that was set for the entity itself.
func (e entity) source() kmsg.ConfigSource {
	switch {
	case e.kind == "brokers" && e.name == "":
		return kmsg.ConfigSourceDynamicDefaultBrokerConfig
	case e.kind == "brokers":
		return kmsg.ConfigSourceDynamicBrokerConfig
	case e.kind == "broker-loggers":
		return kmsg.ConfigSourceDynamicBrokerLoggerConfig
	case e.kind == "client-metrics":
		return clientMetricsSource
	case e.kind == "groups":
		return groupSource
	}
	return kmsg.ConfigSourceDynamicTopicConfig
}

// entitiesOf are all of a kind that exist or have a configuration.
func entitiesOf(ctx context.Context, admin *cli.Admin, kind string) (out []entity, err error) {
	var names []string
	switch kind {
	case "topics":
		topics, err := admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return nil, err
		}
		names = topics.Names()
	case "brokers", "broker-loggers":
		brokers, err := admin.ListBrokers(ctx)
		if err != nil {
			return nil, err
		}
		for _, id := range brokers.NodeIDs() {
			out = append(out, entity{kind, strconv.Itoa(int(id))})
		}
		return append(out, entity{kind, ""}), nil
	case "client-metrics", "groups":
		listed, err := admin.ListConfigResources(ctx, resourceTypes[kind])
		if err = cli.Refused(errors.Join(err, listed.Err)); err != nil && (kind != "groups" || !errors.Is(err, kerr.UnsupportedVersion) && !errors.Is(err, kerr.ClusterAuthorizationFailed)) {
			return nil, err
		}
		names = listed.Names()
		if kind == "groups" {
			groups, err := admin.GroupNames(ctx)
			if err != nil {
				return nil, cli.Refused(err)
			}
			names = append(names, groups...)
		}
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		out = append(out, entity{kind, name})
	}
	return out, nil
}

// entityConfigs describes the configurations of entities of one kind.
func entityConfigs(ctx context.Context, admin *cli.Admin, entities []entity) (map[entity][]requests.Setting, error) {
	if len(entities) == 0 {
		return nil, nil
	}
	var names []string
	for _, e := range entities {
		names = append(names, e.name)
	}
	described, err := sortedSettings(ctx, admin, requests.SettingsQuery{Kind: resourceTypes[entities[0].kind], Synonyms: true}, names)
	out := map[entity][]requests.Setting{}
	for _, e := range entities {
		out[e] = described[e.name].Value
	}
	return out, err
}

// sortedSettings sorts the settings of each resource by name. It fails unless all resources are described.
func sortedSettings(ctx context.Context, admin *cli.Admin, q requests.SettingsQuery, names []string) (requests.Results[[]requests.Setting], error) {
	described, err := q.Describe(ctx, admin, names...)
	for _, name := range names {
		err = cmp.Or(err, described[name].Err)
		slices.SortFunc(described[name].Value, func(a, b requests.Setting) int { return strings.Compare(a.Name, b.Name) })
	}
	return described, err
}
