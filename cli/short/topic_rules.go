package short

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/topicrule"
)

// topicRules returns the effects of each topic's rules, by key. It asks only about the topics whose settings could be read, because the
// rules need the same permission. Apache Kafka reports no rules.
func topicRules(ctx context.Context, broker requests.Client, settings requests.Results[[]requests.Setting]) (map[string]map[string]string, error) {
	topics := slices.DeleteFunc(sortedKeys(settings), func(topic string) bool { return settings[topic].Err != nil })
	rules := map[string]map[string]string{}
	if len(topics) == 0 {
		return rules, nil
	}
	described, err := topicSettings(ctx, broker, topics, []string{topicrule.DescribeKey})
	if err != nil {
		return nil, err
	}
	for _, topic := range topics {
		// Another broker may respond, which need not know a new topic yet.
		if err := described[topic].err; err != nil && !errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil, of(topic, err)
		}
		rules[topic] = topicrule.Effects(described[topic].values[topicrule.DescribeKey])
	}
	return rules, nil
}

// describedSettings has the effective values of one topic, or the broker's error for that topic.
type describedSettings struct {
	values map[string]string
	err    error
}

// topicSettings returns, by topic, the values of the keys that the broker knows.
func topicSettings(ctx context.Context, broker requests.Client, topics, keys []string) (map[string]describedSettings, error) {
	results, err := requests.SettingsQuery{Kind: kmsg.ConfigResourceTypeTopic, Keys: keys}.Describe(ctx, broker, topics...)
	described := map[string]describedSettings{}
	for topic, r := range results {
		values := map[string]string{}
		for _, c := range r.Value {
			if c.Value != nil {
				values[c.Name] = *c.Value
			}
		}
		described[topic] = describedSettings{values, r.Err}
	}
	return described, err
}

func rulesTable(rules map[string]string) *table {
	lines := &table{head: []string{"RULE", "EFFECT"}}
	for _, key := range sortedKeys(rules) {
		lines.add(key, rules[key])
	}
	return lines
}
