package persister

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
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

// storedStart is a share coordinator whose state has the leader epoch 0 and this start offset.
type storedStart int64

func (s storedStart) Request(_ context.Context, _ int32, req kmsg.Request) (kmsg.Response, error) {
	if _, summary := req.(*kmsg.ReadShareGroupStateSummaryRequest); summary {
		return &kmsg.ReadShareGroupStateSummaryResponse{Topics: []kmsg.ReadShareGroupStateSummaryResponseTopic{{
			Partitions: []kmsg.ReadShareGroupStateSummaryResponseTopicPartition{{StartOffset: int64(s)}},
		}}}, nil
	}
	return &kmsg.ReadShareGroupStateResponse{Topics: []kmsg.ReadShareGroupStateResponseTopic{{
		Partitions: []kmsg.ReadShareGroupStateResponseTopicPartition{{StartOffset: int64(s)}},
	}}}, nil
}

// Only the bucket knows where the leader epoch 0 ends, and the bucket is down.
func TestOnlyAStateWithOffsetsNeedsTheEndOfItsEpoch(t *testing.T) {
	img := ledBy(t, 2)
	for start, want := range map[storedStart]error{-1: nil, 0: kerr.KafkaStorageError} {
		p := New(Options{NodeID: 1, Peers: start, Image: func() *metadata.Image { return img }})
		_, err := p.Load(t.Context(), share.Key{Group: "g"}, 5, func(epoch int32) (share.LogEnds, error) {
			if epoch < 5 {
				return share.LogEnds{}, kerr.KafkaStorageError
			}
			return share.LogEnds{LeaderEpoch: epoch, EpochEnd: 100, LogEnd: 100}, nil
		})
		if !errors.Is(err, want) {
			t.Errorf("start %d: %v", start, err)
		}
	}
}
