package brokertest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/brokertest"
)

// These are the examples of docs/testing.md. internal/lint checks that they are the same.

func TestProducerRetries(t *testing.T) {
	b := brokertest.Start(t)
	b.CreateTopic("orders", 3)
	fault := b.Inject(brokertest.Fault{API: "Produce", Error: "NOT_ENOUGH_REPLICAS", Times: 1})
	client, _ := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.DefaultProduceTopic("orders"), kgo.MetadataMinAge(10*time.Millisecond))
	defer client.Close()
	if err := client.ProduceSync(t.Context(), kgo.StringRecord("one coffee")).FirstErr(); err != nil || fault.Hits() != 1 {
		t.Errorf("error %v after %d failed requests", err, fault.Hits())
	}
}

// Each of these methods fails the test if it cannot do its work.
func TestMethodsOfTheManual(t *testing.T) {
	b := brokertest.Start(t) // or StartCluster(t, 3)
	b.CreateTopic("orders", 3, "cleanup.policy=compact")
	b.Inject(brokertest.Fault{API: "Produce", Delay: time.Second})
	b.SchemaRegistryURL() // for serializers
	b.Restart()           // keeps the data and the port
	b.Reset()             // empties the broker, in a millisecond
}
