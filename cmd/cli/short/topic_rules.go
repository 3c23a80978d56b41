package short

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/cmd/cli"
	"github.com/gregor-broker/gregor/internal/topicrule"
)

// topicRules returns the effects of a topic's rules, by key. Apache Kafka reports no rules.
func topicRules(ctx context.Context, broker kmsg.Requestor, topic string) (map[string]string, error) {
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

// topicSettings returns, by topic, the values of the keys that the broker knows. The topics must be distinct.
func topicSettings(ctx context.Context, broker kmsg.Requestor, topics, keys []string) (map[string]describedSettings, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, topic := range topics {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: keys})
	}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return nil, err
	}
	if len(resp.Resources) != len(topics) {
		return nil, cli.ErrUnanswered
	}
	described := map[string]describedSettings{}
	for _, r := range resp.Resources {
		values := map[string]string{}
		for _, c := range r.Configs {
			if c.Value != nil {
				values[c.Name] = *c.Value
			}
		}
		described[r.ResourceName] = describedSettings{values, cli.Refusal(r.ErrorCode, r.ErrorMessage)}
	}
	return described, nil
}

func rulesTable(rules map[string]string) *table {
	lines := &table{head: []string{"RULE", "EFFECT"}}
	for _, key := range sortedKeys(rules) {
		lines.add(key, rules[key])
	}
	return lines
}
