package clustertest

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
)

// CreateTopic creates a topic with configs such as "cleanup.policy=compact", and waits until all active brokers know it. The request
// goes directly to the controller, so it needs neither a login nor an ACL.
func (n *Node) CreateTopic(name string, partitions int32, replicas int16, configs ...string) {
	n.t.Helper()
	n.create(metadata.NewTopic{Name: name, Partitions: partitions, ReplicationFactor: replicas}, configs)
}

// CreateTopicOn is CreateTopic with the replicas of each partition.
func (n *Node) CreateTopicOn(name string, assignment [][]int32, configs ...string) {
	n.t.Helper()
	topic := metadata.NewTopic{Name: name, Partitions: -1, ReplicationFactor: -1}
	for i, replicas := range assignment {
		topic.Assignment = append(topic.Assignment, metadata.PartitionAssignment{Partition: int32(i), Replicas: replicas})
	}
	n.create(topic, configs)
}

func (n *Node) create(topic metadata.NewTopic, configs []string) {
	n.t.Helper()
	topic.Configs = map[string]*string{}
	for _, line := range configs {
		key, value, _ := strings.Cut(line, "=")
		topic.Configs[key] = &value
	}
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	if r := n.Controller.CreateTopics(ctx, []metadata.NewTopic{topic}, false)[0]; r.Err != nil {
		n.t.Fatalf("create the topic %s: %v %s", topic.Name, r.Err, r.Message)
	}
	n.Await("the topic "+topic.Name, func(img *metadata.Image) bool { return img.Topic(topic.Name) != nil })
	n.check(n.Partitions.AwaitTopic(ctx, topic.Name))
	for revision := n.Image().ChangedAt(); !n.Controller.AwaitApplied(ctx, revision); {
		n.check(ctx.Err())
	}
}

// Produce writes each value as one batch to partition 0, with acks=all and a new idempotent producer. A record's key is its value.
// As for a Java producer, the broker may create the topic.
func (n *Node) Produce(topic string, values ...string) {
	n.t.Helper()
	n.check(n.TryProduce(topic, values))
}

// TryProduce is Produce with more client options, for a write that needs a login or may fail.
func (n *Node) TryProduce(topic string, values []string, opts ...kgo.Opt) error {
	client := n.Client(append(opts, kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10*time.Millisecond))...)
	defer client.Close()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	for _, value := range values {
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte(value), Value: []byte(value)}).FirstErr(); err != nil {
			return err
		}
	}
	return nil
}

// Read returns the values of all partitions from their start, as soon as it has at least count of them.
func (n *Node) Read(topic string, count int) (values []string) {
	n.t.Helper()
	client := n.Client(kgo.ConsumeTopics(topic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer client.Close()
	ctx, cancel := context.WithTimeout(n.t.Context(), patience)
	defer cancel()
	for len(values) < count {
		fetches := client.PollFetches(ctx)
		n.check(fetches.Err())
		fetches.EachRecord(func(r *kgo.Record) { values = append(values, string(r.Value)) })
	}
	return values
}

// WantValues fails the test unless Read returns exactly these values.
func (n *Node) WantValues(topic string, want ...string) {
	n.t.Helper()
	if got := n.Read(topic, len(want)); !slices.Equal(got, want) {
		n.t.Fatalf("%s has %q, want %q", topic, got, want)
	}
}

// AwaitISR waits until each running node sees exactly size replicas in the ISR of each partition.
func (c *Cluster) AwaitISR(topic string, size int) {
	c.t.Helper()
	c.Await(fmt.Sprint(size, " replicas in each ISR of ", topic), func(img *metadata.Image) bool {
		t := img.Topic(topic)
		return t != nil && !slices.ContainsFunc(t.Partitions, func(p *metadata.Partition) bool { return len(p.ISR) != size })
	})
}

// CreateTopic is Node.CreateTopic on the first running broker.
func (c *Cluster) CreateTopic(name string, partitions int32, replicas int16, configs ...string) {
	c.t.Helper()
	c.brokers()[0].CreateTopic(name, partitions, replicas, configs...)
}

// CreateTopicOn is Node.CreateTopicOn on the first running broker.
func (c *Cluster) CreateTopicOn(name string, assignment [][]int32, configs ...string) {
	c.t.Helper()
	c.brokers()[0].CreateTopicOn(name, assignment, configs...)
}

// Produce is Node.Produce on the first running broker.
func (c *Cluster) Produce(topic string, values ...string) {
	c.t.Helper()
	c.brokers()[0].Produce(topic, values...)
}

// Read is Node.Read on the first running broker.
func (c *Cluster) Read(topic string, count int) []string {
	c.t.Helper()
	return c.brokers()[0].Read(topic, count)
}
