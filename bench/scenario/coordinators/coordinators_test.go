package coordinators

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/bench/brokers"
	"github.com/gregor-broker/gregor/bench/clients"
	"github.com/gregor-broker/gregor/protocol"
)

// TestSettled: a group has settled only when it is true in every respect.
func TestSettled(t *testing.T) {
	for name, c := range map[string]struct {
		views []clients.View
		want  bool
	}{
		"settled":            {[]clients.View{{Epoch: 3, Partitions: []int32{0, 1}}, {Epoch: 3, Partitions: []int32{2}}}, true},
		"another epoch":      {[]clients.View{{Epoch: 3, Partitions: []int32{0, 1}}, {Epoch: 2, Partitions: []int32{2}}}, false},
		"owned twice":        {[]clients.View{{Epoch: 3, Partitions: []int32{0, 1}}, {Epoch: 3, Partitions: []int32{1, 2}}}, false},
		"owned by nobody":    {[]clients.View{{Epoch: 3, Partitions: []int32{0}}, {Epoch: 3, Partitions: []int32{2}}}, false},
		"one has none":       {[]clients.View{{Epoch: 3, Partitions: []int32{0, 1, 2}}, {Epoch: 3, Partitions: nil}}, false},
		"nobody has joined":  {[]clients.View{{}, {}}, false},
		"one has not joined": {[]clients.View{{Epoch: 3, Partitions: []int32{0, 1, 2}}, {}}, false},
	} {
		if got := clients.Settled(c.views, 3); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}

// TestShare: the members' parts make up the whole.
func TestShare(t *testing.T) {
	m := &clients.Member{Topic: "topic", Partitions: 10}
	var views []clients.View
	for i := range 4 {
		var a kmsg.ConsumerMemberAssignment
		if err := a.ReadFrom(m.Share(i, 4)); err != nil {
			t.Fatal(err)
		}
		views = append(views, clients.View{Epoch: 1, Partitions: a.Topics[0].Partitions})
	}
	if !clients.Settled(views, 10) {
		t.Errorf("%v", views)
	}
}

// TestShardOf: as Java's String.hashCode, whose sign Kafka drops.
func TestShardOf(t *testing.T) {
	for group, hash := range map[string]uint32{"abc": 96354, "polygenelubricants": 1 << 31, "": 0} {
		if got, want := shardOf(group), int32(hash&0x7fffffff%brokers.OffsetsShards); got != want {
			t.Errorf("%q: shard %d, want %d", group, got, want)
		}
	}
	for _, g := range shardGroups(7, 20) {
		if shardOf(g) != 7 {
			t.Errorf("%q is in shard %d", g, shardOf(g))
		}
	}
}

// TestTransactionalLoad: what a transactor sends belongs to its transaction.
func TestTransactionalLoad(t *testing.T) {
	l, err := clients.NewLoad("topic", clients.Shape{Records: 1, ValueBytes: 100, Batches: 1, Partitions: 1, FirstPartition: 5, Transactional: "id"})
	if err != nil {
		t.Fatal(err)
	}
	p := &clients.Producer{L: l, ID: 42, Epoch: 3, Seq: make([]int32, 1)}
	for i := range int32(3) {
		f := &l.Frames[i]
		p.Stamp(f)
		_, body, err := protocol.ReadHeader(f.Bytes[4:])
		if err != nil {
			t.Fatal(err)
		}
		req := kmsg.ProduceRequest{Version: 12}
		if err := req.ReadFrom(body); err != nil {
			t.Fatal(err)
		}
		part := req.Topics[0].Partitions[0]
		b := protocol.Batch(part.Records)
		if req.TransactionID == nil || *req.TransactionID != "id" || part.Partition != 5 || !b.IsTransactional() ||
			!b.ValidCRC() || b.ProducerID() != 42 || b.ProducerEpoch() != 3 || b.BaseSequence() != i {
			t.Errorf("%d: partition %d, transactional %v, sequence %d", i, part.Partition, b.IsTransactional(), b.BaseSequence())
		}
	}
}
