package kafka_test

import (
	"testing"

	"github.com/gregor-broker/gregor/brokertest"
)

func TestPatternAddsNoPartitionsToCoordinatorTopics(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t, brokertest.With("offsets.topic.num.partitions", "2"))
	b.CreateTopic("orders", 1)
	sh := newShell(t, b)
	sh.createGroups(1)
	sh.expect(0, "kafka-topics SERVER --alter --topic .* --partitions 3", "__consumer_offsets keeps its partitions")
	sh.expect(0, "kafka-topics SERVER --describe --topic orders", "PartitionCount: 3")
	sh.expect(1, "kafka-topics SERVER --alter --topic __consumer_offsets --partitions 3", "Partitions cannot be added")
	sh.expect(0, "kafka-topics SERVER --describe --topic __consumer_offsets", "PartitionCount: 2")
}

func TestAnAssignmentOfOnlyTheNewPartitionsIsRejected(t *testing.T) {
	t.Parallel()
	b := brokertest.Start(t)
	b.CreateTopic("orders", 2)
	sh := newShell(t, b)
	sh.expect(1, "kafka-topics SERVER --alter --topic orders --partitions 3 --replica-assignment 1", "but only 0 assignment(s) were specified")
	sh.expect(0, "kafka-topics SERVER --describe --topic orders", "PartitionCount: 2")
}
