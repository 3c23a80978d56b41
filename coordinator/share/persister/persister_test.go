package persister

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/share"
	"github.com/gregor-broker/gregor/metadata"
)

// TestPartitionAsKafka: a cluster that took over Kafka's topics finds the states where Kafka 4.4.0 wrote them.
func TestPartitionAsKafka(t *testing.T) {
	id, err := metadata.ParseID("KlwhcpeySHqKvLJF4mo9fQ")
	if err != nil {
		t.Fatal(err)
	}
	img := ledBy(t, 1)
	for partition, want := range map[int32]int32{0: 1, 1: 0} {
		if got := Partition(img, share.Key{Group: "sharers", Topic: id, Partition: partition}); got != want {
			t.Errorf("the state of partition %d is looked for in partition %d, and Kafka wrote it to %d", partition, got, want)
		}
	}
}

// ledBy is a cluster in which one broker leads the three partitions of __share_group_state.
func ledBy(t *testing.T, leader int32) *metadata.Image {
	t.Helper()
	states := &metadata.Topic{Name: metadata.ShareStateTopic, ID: metadata.ID{15: 1}}
	for range 3 {
		states.Partitions = append(states.Partitions, &metadata.Partition{Leader: leader, Replicas: []int32{leader}, ISR: []int32{leader}})
	}
	h := &metadata.Inheritance{ClusterID: "MkU3OEVBNTcwNTJENDM2Qg", Topics: []*metadata.Topic{states}}
	ops, err := h.Ops(1)
	if err != nil {
		t.Fatal(err)
	}
	var events []metadata.Event
	for _, op := range ops {
		events = append(events, metadata.Event{KV: metadata.KV{Key: op.Key, Value: op.Value, CreateRevision: 1, ModRevision: 1}})
	}
	img, err := metadata.Empty().Apply(events)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// hangingBroker never responds. The other brokers accept a write.
type hangingBroker int32

func (h hangingBroker) Request(ctx context.Context, node int32, _ kmsg.Request) (kmsg.Response, error) {
	if node == int32(h) {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return &kmsg.WriteShareGroupStateResponse{
		Topics: []kmsg.WriteShareGroupStateResponseTopic{{Partitions: make([]kmsg.WriteShareGroupStateResponseTopicPartition, 1)}},
	}, nil
}

func TestWriteGoesToTheSuccessorOfACoordinatorThatHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began, before, after := time.Now(), ledBy(t, 2), ledBy(t, 3)
		p := New(Options{NodeID: 1, Peers: hangingBroker(2), Image: func() *metadata.Image {
			if time.Since(began) < time.Second {
				return before
			}
			return after
		}})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := p.Write(ctx, share.Key{Group: "g"}, &share.Update{}); err != nil {
			t.Error(err)
		}
	})
}
