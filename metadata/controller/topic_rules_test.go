package controller

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

func TestReplacingTheDefaultsKeepsTopicRules(t *testing.T) {
	w, _ := threeBrokers(t, nil, nil)
	const rule = "topics:* deny:delete"
	for _, step := range []struct {
		sent map[string]string
		want string
	}{
		{map[string]string{"topic.rule.a": rule, "topic.rule.b": rule, "log.retention.ms": "5"}, "log.retention.ms topic.rule.a topic.rule.b"},
		{map[string]string{"num.partitions": "3"}, "num.partitions topic.rule.a topic.rule.b"},
		{map[string]string{"topic.rule.b": rule}, "topic.rule.a topic.rule.b"},
		{map[string]string{"topic.rule.plugin": "12"}, "topic.rule.a topic.rule.b topic.rule.plugin"},
		{nil, "topic.rule.a topic.rule.b"},
	} {
		replacement := metadata.ConfigAlteration{Resource: allBrokers, Replace: true}
		for key, value := range step.sent {
			replacement.Ops = append(replacement.Ops, metadata.ConfigOp{Key: key, Value: &value})
		}
		if r := w.nodes[3].AlterConfigs(testContext(t), []metadata.ConfigAlteration{replacement}, false)[0]; r.Err != nil {
			t.Fatal(r)
		}
		keys := slices.Sorted(maps.Keys(w.nodes[3].Image().Config(allBrokers)))
		if got := strings.Join(keys, " "); got != step.want {
			t.Errorf("after %v: got %s, want %s", step.sent, got, step.want)
		}
	}
}
