package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

// createOwnTopics has the brokers create the topics of their coordinators, and writes a record to the registry's topic.
func (c ruledCluster) createOwnTopics() (topics []string) {
	topics = []string{metadata.OffsetsTopic, metadata.TransactionsTopic, metadata.ShareStateTopic}
	for kind, topic := range topics {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorType, req.CoordinatorKeys = int8(kind), []string{"g:" + metadata.FormatID(metadata.ID{1}) + ":0"}
		_, err := req.RequestWith(c.t.Context(), c.Client())
		c.allows(err)
		c.Await(topic, func(img *metadata.Image) bool { return img.Topic(topic) != nil })
	}
	c.CreateTopic(metadata.SchemasTopic, 1, 3)
	noop := &kgo.Record{Topic: metadata.SchemasTopic, Key: []byte(`{"keytype":"NOOP","magic":0}`)}
	c.allows(c.Client().ProduceSync(c.t.Context(), noop).FirstErr())
	return append(topics, metadata.SchemasTopic)
}

func TestOwnTopicsAreDeletedOnlyOnPurpose(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := ruledCluster{cluster, t, kadm.NewClient(cluster.Client())}
		c.CreateTopic(metadata.SchemasTopic, 1, 3)
		c.allows(c.delete(metadata.SchemasTopic)) // it has no schemas
		c.Await("the deletion", func(img *metadata.Image) bool { return img.Topic(metadata.SchemasTopic) == nil })
		for _, topic := range c.createOwnTopics() {
			c.rejects(c.delete(topic), "gregor topic unprotect "+topic)

			byID := kmsg.NewPtrDeleteTopicsRequest()
			byID.Topics = []kmsg.DeleteTopicsRequestTopic{{TopicID: c.Image().Topic(topic).ID}}
			if resp, err := byID.RequestWith(t.Context(), c.Client()); err != nil || resp.Topics[0].ErrorCode == 0 {
				t.Errorf("%s is not protected from a deletion by id: %v", topic, err)
			}

			c.allows(c.alter(topic, "delete.internal.topic.enable=true"))
			c.Await("the setting", func(img *metadata.Image) bool { return img.Topic(topic).Configs["delete.internal.topic.enable"] != "" })
			c.allows(c.delete(topic))
		}
	})
}

func TestTestBrokersDeleteTheirOwnTopics(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3, Settings: []string{"testing.enable=true"}}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := ruledCluster{cluster, t, kadm.NewClient(cluster.Client())}
		for _, topic := range c.createOwnTopics() {
			c.allows(c.delete(topic))
		}
	})
}

func TestRetentionForAllTopicsDeletesNoStateOfACoordinator(t *testing.T) {
	clustertest.Run(t, clustertest.Options{Nodes: 3}, func(t *testing.T, cluster *clustertest.Cluster) {
		c := ruledCluster{cluster, t, kadm.NewClient(cluster.Client())}
		for _, topic := range c.createOwnTopics()[:3] {
			before := c.Image().Topic(topic).Configs
			err := c.altered(c.admin.AlterTopicConfigsState(t.Context(), []kadm.AlterConfig{{Name: "retention.ms", Value: new("1000")}}, topic))
			if before["cleanup.policy"] != "compact" {
				c.rejects(err, "gregor topic unprotect "+topic)
				continue
			}
			c.allows(err)
			c.Await("the setting", func(img *metadata.Image) bool { return img.Topic(topic).Configs["retention.ms"] == "1000" })
			if policy := c.Image().Topic(topic).Configs["cleanup.policy"]; policy != "compact" {
				t.Errorf("%s has cleanup.policy=%s", topic, policy)
			}
			c.rejects(c.alter(topic, "cleanup.policy=delete"), "gregor topic unprotect "+topic)
			c.allows(c.alter(topic, "delete.internal.topic.enable=true"))
			c.allows(c.alter(topic, "cleanup.policy=delete"))
		}
	})
}
