package brokertest

import (
	"context"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// CreateTopic creates a topic with the default replication factor. Each setting is a topic
// setting in the form "cleanup.policy=compact".
func (b *Broker) CreateTopic(name string, partitions int, settings ...string) {
	if b.tb != nil {
		b.tb.Helper()
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = name, int32(partitions), -1
	for _, s := range settings {
		key, value, ok := strings.Cut(s, "=")
		if !ok {
			b.fail(fmt.Errorf("topic %s: %q is not KEY=VALUE", name, s))
		}
		config := kmsg.NewCreateTopicsRequestTopicConfig()
		config.Name, config.Value = strings.TrimSpace(key), kmsg.StringPtr(strings.TrimSpace(value))
		topic.Configs = append(topic.Configs, config)
	}
	req.Topics, req.TimeoutMillis = append(req.Topics, topic), int32(timeout.Milliseconds())
	b.do(func(ctx context.Context) error { return b.launched.Node().CreateTopics(ctx, req) })
}
