package export

import (
	"fmt"
	"testing"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/storage"
)

func TestElect(t *testing.T) {
	log := func(epoch int32, start, committed, end int64) *replica {
		return &replica{Epochs: []storage.EpochStart{{Epoch: epoch}}, Start: start, HighWatermark: committed, End: end}
	}
	// Nodes 1 and 2 are in sync, and node 3 is not.
	p := &metadata.Partition{Replicas: []int32{1, 2, 3}, ISR: []int32{1, 2}, LeaderEpoch: 6}
	for name, c := range map[string]struct {
		logs map[int32]*replica
		want string
	}{
		"equal logs are committed":             {map[int32]*replica{1: log(6, 0, 5, 9), 2: log(6, 0, 4, 9), 3: log(6, 0, 0, 9)}, "[1 2 3] 0-9 epoch 6 true"},
		"a follower has missed a purge":        {map[int32]*replica{1: log(6, 0, 5, 9), 2: log(6, 4, 7, 9)}, "[1 2] 4-7 epoch 6 true"},
		"uncommitted records of a later epoch": {map[int32]*replica{1: log(4, 0, 9, 9), 3: log(5, 0, 2, 3)}, "[1] 0-9 epoch 6 true"},
		"the ISR has lost its disk":            {map[int32]*replica{1: log(-1, 0, 0, 0), 3: log(5, 0, 2, 3)}, "[3] 0-2 epoch 6 true"},
		"the metadata is outdated":             {map[int32]*replica{1: log(6, 0, 2, 9), 3: log(8, 0, 2, 3)}, "[3] 0-2 epoch 8 true"},
		"an emptied log has no epoch":          {map[int32]*replica{1: log(-1, 9, 9, 9), 2: log(6, 0, 3, 3)}, "[1] 9-9 epoch 6 true"},
		"the ISR is lost":                      {map[int32]*replica{3: log(5, 0, 2, 3)}, "[3] 0-2 epoch 6 false"},
	} {
		e := elect(p, c.logs)
		if got := fmt.Sprintf("%v %d-%d epoch %d %v", e.isr, e.best.Start, e.best.HighWatermark, e.epoch, e.complete); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestCoordinatorEpochsNeverGoBack(t *testing.T) {
	h := metadata.Inheritance{ClusterID: testCluster, Topics: []*metadata.Topic{{Name: metadata.TransactionsTopic, ID: ordersID, Partitions: []*metadata.Partition{
		{Replicas: []int32{1}, LeaderEpoch: 2}, {Replicas: []int32{1}, LeaderEpoch: 40},
	}}}}
	ops, err := h.Ops(1)
	must(t, err)
	r := &report{Node: 1, Broker: true}
	for _, op := range ops {
		r.Metadata.KVs = append(r.Metadata.KVs, metadata.KV{Key: op.Key, Value: op.Value})
	}
	e := exporter{Options: Options{Config: config.Defaults()}}
	p, err := e.newPlan([]*report{r})
	must(t, err)
	p.electAll()
	p.convertTopics()
	if epoch := p.state.Topics[ordersID].Partitions[0].LeaderEpoch; epoch <= 40 {
		t.Errorf("a transactional id that moves from epoch 40 gets epoch %d", epoch)
	}
}
