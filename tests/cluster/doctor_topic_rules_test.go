package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTopicsThatBreakARule(t *testing.T) {
	withDoctor(t, withAuthorizer(), func(t *testing.T, c doctorCluster) {
		set := func(key, value string) {
			c.must(c.admin().AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}))
		}
		for _, topic := range []string{"legacy", "secret", "shop.orders"} {
			c.CreateTopic(topic, 1, 1)
		}
		c.allow(kadm.NewACLs().Topics("secret"), "User:other", kadm.OpDescribe)
		set("topic.rule.keep", "topics:* retention.ms:86400000..")
		c.finds()

		set("log.retention.ms", "60000")
		set("topic.rule.names", "topics:* except:shop.* deny:create")
		c.finds(`warning topic-rule: The rule topic.rule.keep does not allow the values of 2 topics \| Topics: legacy, shop.orders\. .*retention.ms=60000`,
			`note topic-rule: The rule topic.rule.names does not allow the names of 1 topic \| Topics: legacy\.`)

		if c.Node(1).TryProduce("typo", []string{"x"}, kgo.AllowAutoTopicCreation(), kgo.ClientID("shop")) == nil {
			t.Fatal("the topic was created")
		}
		c.finds(`client-error: .*POLICY_VIOLATION \(topic typo\).*Clients: shop.*The rule topic.rule.names does not allow you to create`)
	})
}

func TestSettingOfAPlugInIsOnlyANote(t *testing.T) {
	withDoctor(t, doctorNodes(1), func(t *testing.T, c doctorCluster) {
		c.must(c.admin().AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: "topic.rule.max.partitions", Value: new("12")}}))
		c.finds("^note topic-rule: The setting topic.rule.max.partitions is not")
	})
}

func TestRulesWithoutEffect(t *testing.T) {
	withDoctor(t, withAuthorizer(), func(t *testing.T, c doctorCluster) {
		set := func(key, value string) {
			c.must(c.admin().AlterBrokerConfigs(t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}))
		}
		c.CreateTopic("logs.web", 1, 1, "cleanup.policy=compact")
		c.CreateTopic("logs.wages", 2, 1)
		c.allow(kadm.NewACLs().Topics("logs.wages"), "User:ANONYMOUS", kadm.OpDescribe) // but not DescribeConfigs
		set("topic.rule.names", "topics:* except:logs.* deny:create")
		set("topic.rule.small", "topics:logs.wages partitions:1")
		c.finds()

		set("topic.rule.week", "topics:logs.* retention.ms:..604800000")
		set("topic.rule.prefix", "topics:logs. deny:delete")
		set("topic.rules.keep", "topics:logs.* deny:delete")
		c.finds(`^note topic-rule: The retention in the rule topic.rule.week has no effect on 1 topic \| Topics: logs.web`,
			"note topic-rule: The rule topic.rule.prefix matches no topic", "note topic-rule: The setting topic.rules.keep looks like a topic rule")
	})
}
