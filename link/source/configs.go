package source

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Configs are the settings of one topic or group, or why they are not known. Secret and unset ones are left out.
type Configs struct {
	Values map[string]Config
	Err    error
}

// Config is the value that a key has for a topic.
type Config struct {
	Value  string
	Origin Origin
}

// Origin says where a value is set.
type Origin int8

// The origins of a value.
const (
	Default  Origin = iota // nowhere
	OfBroker               // in a broker's file, or dynamically for one broker or all
	OfTopic                // for the topic
	OfGroup                // for the group
)

// topicsAtOnce keeps an answer about settings near a megabyte.
const topicsAtOnce = 500

// Configs asks for the settings of topics. The result has every topic that was asked for.
func (s *Source) Configs(ctx context.Context, topics []string) (map[string]Configs, error) {
	if len(topics) == 0 {
		return map[string]Configs{}, nil
	}
	return askAny(ctx, s, func(ctx context.Context, c *conn) (map[string]Configs, error) {
		return c.configs(ctx, kmsg.ConfigResourceTypeTopic, topics)
	})
}

// GroupConfigs asks for the settings of all groups that have some of their own. Kafka lists them since 4.1.
func (s *Source) GroupConfigs(ctx context.Context) (map[string]Configs, error) {
	return askAny(ctx, s, func(ctx context.Context, c *conn) (map[string]Configs, error) {
		if _, err := c.versions.common(kmsg.ListConfigResources); err != nil {
			return map[string]Configs{}, nil //nolint:nilerr // before that there are hardly any
		}
		req := kmsg.NewPtrListConfigResourcesRequest()
		req.ResourceTypes = []int8{int8(kmsg.ConfigResourceTypeGroupConfig)}
		resp, err := ask[*kmsg.ListConfigResourcesResponse](ctx, c, req)
		if err != nil {
			return nil, err
		}
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, err
		}
		if len(resp.ConfigResources) > maxEntries {
			return nil, malformed(resp, "too many groups")
		}
		var groups []string
		for _, r := range resp.ConfigResources {
			groups = append(groups, r.Name)
		}
		return c.configs(ctx, kmsg.ConfigResourceTypeGroupConfig, groups)
	})
}

func (c *conn) configs(ctx context.Context, of kmsg.ConfigResourceType, names []string) (map[string]Configs, error) {
	all := make(map[string]Configs, len(names))
	for some := range slices.Chunk(names, topicsAtOnce) {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, name := range some {
			if _, twice := all[name]; !twice {
				all[name] = Configs{Err: errLeftOut}
				req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: of, ResourceName: name})
			}
		}
		resp, err := ask[*kmsg.DescribeConfigsResponse](ctx, c, req)
		if err != nil {
			return nil, err
		}
		for _, r := range resp.Resources {
			if len(r.Configs) > maxKeys {
				return nil, malformed(resp, "too many settings")
			}
			if _, asked := all[r.ResourceName]; asked {
				all[r.ResourceName] = configsOf(r)
			}
		}
	}
	return all, nil
}

func configsOf(r kmsg.DescribeConfigsResponseResource) Configs {
	if err := explained(r.ErrorCode, r.ErrorMessage); err != nil {
		return Configs{Err: err}
	}
	values := map[string]Config{}
	for _, c := range r.Configs {
		if c.Value != nil { // a secret is null too
			values[c.Name] = Config{Value: *c.Value, Origin: originOf(c.Source)}
		}
	}
	return Configs{Values: values}
}

func originOf(source kmsg.ConfigSource) Origin {
	switch source {
	case kmsg.ConfigSourceDynamicTopicConfig:
		return OfTopic
	case kmsg.ConfigSourceGroupConfig:
		return OfGroup
	case kmsg.ConfigSourceDynamicBrokerConfig, kmsg.ConfigSourceDynamicDefaultBrokerConfig, kmsg.ConfigSourceStaticBrokerConfig:
		return OfBroker
	}
	return Default
}
