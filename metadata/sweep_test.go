package metadata_test

import (
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

// TestLeadersAreReplacedFirst: of the partitions of a broker that died, those that it led
// come before those that only lose a replica.
func TestLeadersAreReplacedFirst(t *testing.T) {
	const partitions, brokers = 30, 3
	s := newScript(t)
	s.t = t
	for id := range int32(brokers) {
		s.start(id+1, "", 0)
	}
	s.settle()
	topic := metadata.NewTopic{Name: "t", Partitions: -1, ReplicationFactor: -1, ID: newTestID(999)}
	for p := range int32(partitions) {
		a := metadata.PartitionAssignment{Partition: p}
		for i := range int32(brokers) {
			a.Replicas = append(a.Replicas, (p+i)%brokers+1)
		}
		topic.Assignment = append(topic.Assignment, a)
	}
	s.topics(metadata.CreateTopics(s.img, s.env, []metadata.NewTopic{topic}))
	s.commit(metadata.Bury(s.img, 1))
	changes := metadata.Sweep(s.img, s.env)
	for len(changes) == 0 {
		next := metadata.NextBrokerChanges(s.img, nil)
		if len(next) == 0 {
			t.Fatal("nothing follows from the death of a broker")
		}
		s.carryOut(next[0])
		changes = metadata.Sweep(s.img, s.env)
	}
	if len(changes) != partitions {
		t.Fatalf("%d changes", len(changes))
	}
	img, err := s.img.With(changes[:partitions/brokers])
	if err != nil {
		t.Fatal(err)
	}
	for n, p := range img.Topic("t").Partitions {
		if p.Leader != 2 && p.Leader != 3 {
			t.Errorf("partition %d: leader %d", n, p.Leader)
		}
	}
}
