package short

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/admin/requests"
	"github.com/gregor-broker/gregor/internal/topicrule"
)

// topicRules returns the effects of a topic's rules, by key. Apache Kafka reports no rules.
func topicRules(ctx context.Context, broker requests.Client, topic string) (map[string]string, error) {
	described, err := topicSettings(ctx, broker, []string{topic}, []string{topicrule.DescribeKey})
	if err != nil {
		return nil, err
	}
	return topicrule.Effects(described[topic].values[topicrule.DescribeKey]), described[topic].err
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
