package source

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/protocol"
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
		var groups []string
		var rejection error
		err := c.ask(ctx, req, func(w *protocol.WireReader) {
			rejection = code(w)
			each(w, 3, func() {
				groups = append(groups, w.Str(""))
				w.Int8() // the type of the resource
				w.Require(len(groups) <= maxEntries)
			})
		})
		if err := cmp.Or(err, rejection); err != nil {
			return nil, err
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
		err := c.ask(ctx, req, func(w *protocol.WireReader) {
			each(w, 7, func() {
				name, configs := readConfigs(w)
				if _, asked := all[name]; asked {
					all[name] = configs
				}
			})
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

func readConfigs(w *protocol.WireReader) (topic string, c Configs) {
	err := explained(w)
	w.Int8() // the type of the resource
	topic, values := w.Str(""), map[string]Config{}
	each(w, 9, func() {
		key := w.Str("")
		value, null := w.NullableStr("")
		w.Int8() // read only
		source := kmsg.ConfigSource(w.Int8())
		w.Int8()                                                          // sensitive, and then null
		each(w, 4, func() { nullableText(w); nullableText(w); w.Int8() }) // synonyms
		w.Int8()                                                          // type
		nullableText(w)                                                   // documentation
		if !null {
			values[key] = Config{Value: value, Origin: originOf(source)}
		}
		w.Require(len(values) <= maxKeys)
	})
	if err != nil {
		return topic, Configs{Err: err}
	}
	return topic, Configs{Values: values}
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
