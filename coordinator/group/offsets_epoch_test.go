package group

import (
	"encoding/json"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/gregor-broker/gregor/coordinator/runtime"
	"github.com/gregor-broker/gregor/metadata"
)

// imageAtEpoch has the topic "t" with one partition in this leader epoch. A restore has left a gap from offset 100 to 1000.
func imageAtEpoch(t *testing.T, epoch int32) *metadata.Image {
	t.Helper()
	id := metadata.ID{1}
	gaps, err := json.Marshal([]metadata.Gap{{PartitionID: metadata.PartitionID{Topic: id}, From: 100, To: 1000, Epoch: epoch}})
	if err != nil {
		t.Fatal(err)
	}
	img, err := metadata.FromKVs([]metadata.KV{
		{Key: "gaps/1/0", Value: fmt.Appendf(nil, `{"v":1,"gaps":%s}`, gaps), ModRevision: 1},
		{Key: "parts/" + metadata.FormatID(id) + "/0", Value: fmt.Appendf(nil, `{"v":1,"leaderEpoch":%d,"replicas":[1]}`, epoch), ModRevision: 1},
		{Key: "topics/t", Value: fmt.Appendf(nil, `{"v":1,"id":%q,"partitions":1}`, metadata.FormatID(id)), ModRevision: 1},
	}, 1)
	if err != nil {
		t.Fatal(err)
	}
	return img
}

// TestCommittedEpochZero: several libraries send the leader epoch 0 if they know none.
func TestCommittedEpochZero(t *testing.T) {
	type position struct {
		offset int64
		epoch  int32
	}
	commits := map[string]func(*world, position){
		"OffsetCommit": func(w *world, at position) {
			req := commitRequest("", -1, 0, at.offset)
			req.Topics[0].Partitions[0].LeaderEpoch = at.epoch
			w.apply(w.s.OffsetCommit(w.now, w.ticket(), req, Sender{}))
		},
		"TxnOffsetCommit": func(w *world, at position) {
			req := txnCommitOf(at.offset)
			req.Topics[0].Partitions[0].LeaderEpoch = at.epoch
			w.apply(w.s.TxnOffsetCommit(w.now, w.ticket(), req))
			w.apply(runtime.Result{Marker: &runtime.Marker{Producer: runtime.Producer{ID: req.ProducerID, Epoch: req.ProducerEpoch}, Commit: true}})
		},
	}
	for name, c := range map[string]struct {
		partitionEpoch  int32
		committed, want position
	}{
		"in epoch 0":              {0, position{90, 0}, position{90, 0}},
		"in a later epoch":        {2, position{90, 0}, position{90, -1}},
		"another epoch":           {2, position{90, 1}, position{90, 1}},
		"at the gap of a restore": {2, position{100, 0}, position{1000, -1}},
	} {
		for api, commit := range commits {
			w := newWorld(t)
			w.img = imageAtEpoch(t, c.partitionEpoch)
			commit(w, c.committed)
			w.img = imageAtEpoch(t, c.partitionEpoch+1) // an election changes no stored offset
			ticket := w.ticket()
			w.apply(w.s.OffsetFetch(w.now, ticket, &kmsg.OffsetFetchRequestGroup{Group: "g"}, true))
			p := w.replies[ticket].(*kmsg.OffsetFetchResponseGroup).Topics[0].Partitions[0]
			if got := (position{p.Offset, p.LeaderEpoch}); got != c.want {
				t.Errorf("%s, %s: the group continues at %+v, want %+v", api, name, got, c.want)
			}
		}
	}
}

func TestEpochZeroCostsNoAllocation(t *testing.T) {
	w := newWorld(t)
	w.img = imageAtEpoch(t, 2)
	allocations := func(epoch int32) float64 {
		req := commitRequest("", -1, 0, 90)
		req.Topics[0].Partitions[0].LeaderEpoch = epoch
		return testing.AllocsPerRun(100, func() { w.s.OffsetCommit(w.now, 1, req, Sender{}) })
	}
	if zero, other := allocations(0), allocations(2); zero > other {
		t.Errorf("%v allocations with epoch 0, and %v with another epoch", zero, other)
	}
}
