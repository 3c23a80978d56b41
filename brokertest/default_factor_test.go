package brokertest_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestTopicsOfAClusterGetThreeReplicas(t *testing.T) {
	t.Parallel()
	brokers := brokertest.StartCluster(t, 3, brokertest.With("create.topics", "first"))
	brokers[0].CreateTopic("later", 1)
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers[0].Addr()))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	topics, err := kadm.NewClient(client).ListTopics(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"first", "later"} {
		if replicas := topics[name].Partitions[0].Replicas; len(replicas) != 3 {
			t.Errorf("%s is on %v", name, replicas)
		}
	}
}
