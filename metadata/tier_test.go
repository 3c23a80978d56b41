package metadata_test

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/gregor-broker/gregor/metadata"
)

// tierRequest has the leader of the topic ask for a key that ends at end in an epoch.
func (s *script) tierRequest(end int64, epoch int32) metadata.TierRequest {
	id := metadata.PartitionID{Topic: s.img.Topic("t").ID}
	ch := metadata.TierChange{PartitionID: id, LeaderEpoch: s.part().LeaderEpoch, Folder: id.Topic}
	ch.Next = metadata.Tier{Series: 3, Object: metadata.TierObject{Name: "o"}, End: end, Epoch: epoch, Tiered: true}
	if k := s.img.Tier(id.Topic, 0); k != nil {
		ch.Expect = k.Revision
	}
	return metadata.TierRequest{BrokerID: s.part().Leader, BrokerEpoch: s.img.Broker(s.part().Leader).Epoch, Changes: []metadata.TierChange{ch}}
}

func (s *script) alterTier(req metadata.TierRequest) error {
	results, plans := metadata.AlterTier(s.img, req)
	s.all(plans...)
	return results[0].Err
}

func TestOnlyTheLeaderChangesTheTierKeyThatItHasSeen(t *testing.T) {
	s := threeBrokers(t, "1")
	id, before := metadata.PartitionID{Topic: s.img.Topic("t").ID}, s.img
	first := s.tierRequest(100, 0)
	for range 2 { // the second time is a retry
		if err := s.alterTier(first); err != nil {
			t.Fatal(err)
		}
	}
	if k, d := s.img.Tier(id.Topic, 0), metadata.Diff(before, s.img); k.End != 100 || k.Folder != id.Topic || !slices.Equal(d.Tiers, []metadata.PartitionID{id}) || d.Empty() {
		t.Fatalf("key %+v, delta %+v", k, d)
	}
	for name, c := range map[string]struct {
		change func(*metadata.TierRequest, *metadata.TierChange)
		want   error
	}{
		"an earlier process": {func(r *metadata.TierRequest, _ *metadata.TierChange) { r.BrokerEpoch-- }, kerr.StaleBrokerEpoch},
		"a follower": {func(r *metadata.TierRequest, _ *metadata.TierChange) {
			r.BrokerID, r.BrokerEpoch = 2, s.img.Broker(2).Epoch
		}, kerr.NotLeaderForPartition},
		"an earlier epoch":  {func(_ *metadata.TierRequest, ch *metadata.TierChange) { ch.LeaderEpoch-- }, kerr.FencedLeaderEpoch},
		"a stale key":       {func(_ *metadata.TierRequest, ch *metadata.TierChange) { ch.Expect = 0 }, kerr.InvalidUpdateVersion},
		"a lower end":       {func(_ *metadata.TierRequest, ch *metadata.TierChange) { ch.Next.End = 50 }, kerr.InvalidRequest},
		"an earlier series": {func(_ *metadata.TierRequest, ch *metadata.TierChange) { ch.Next.Series-- }, kerr.InvalidRequest},
		"another folder":    {func(_ *metadata.TierRequest, ch *metadata.TierChange) { ch.Folder[0]++ }, kerr.InvalidRequest},
		"no object":         {func(_ *metadata.TierRequest, ch *metadata.TierChange) { ch.Next.Object.Name = "" }, kerr.InvalidRequest},
	} {
		req := s.tierRequest(200, 0)
		c.change(&req, &req.Changes[0])
		if err := s.alterTier(req); !errors.Is(err, c.want) || s.img.Tier(id.Topic, 0).End != 100 {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestATierKeyOutlivesItsTopicAndARestore(t *testing.T) {
	s := threeBrokers(t, "1")
	s.form()
	id := metadata.PartitionID{Topic: s.img.Topic("t").ID}
	if err := s.alterTier(s.tierRequest(100, 0)); err != nil {
		t.Fatal(err)
	}
	if plans := metadata.DropTiers(s.img, []metadata.PartitionID{id}); len(plans) > 0 {
		t.Fatal("the key of a topic that exists is dropped")
	}
	put := metadata.PutTier(id, *s.img.Tier(id.Topic, 0), 0)
	backup := []metadata.KV{{Key: put.Key, Value: put.Value}, {Key: metadata.ClusterKey, Value: []byte(`{"v":1,"clusterId":"lab"}`)}}
	_, ops, err := metadata.RestorationFrom(metadata.RestoreSource{}, backup, 1, 1, []int32{1}, time.Unix(0, 0))
	if err != nil || !slices.ContainsFunc(ops, func(op metadata.Op) bool { return op.Key == put.Key }) {
		t.Errorf("a restore leaves the key out: %v", err)
	}
	s.commit([]metadata.Change{{Op: metadata.Op{Kind: metadata.OpDelete, Key: "topics/t"}, Expect: metadata.Unchecked}})
	if s.img.Tier(id.Topic, 0) == nil {
		t.Fatal("the key went with its topic")
	}
	if s.all(metadata.DropTiers(s.img, []metadata.PartitionID{id, id})...); s.img.Tier(id.Topic, 0) != nil {
		t.Error("the key of the deleted topic stays")
	}
}

// The stale log of broker 1 is ahead by its epoch. As leader it would begin again at 200, and 50 records would be lost.
func TestAnElectionPrefersLogsThatContinueTheBucket(t *testing.T) {
	all := []int32{1, 2}
	f := metadata.Facts{
		MinISR: 1, Registered: all, Active: all, Alive: all,
		Ends:   map[int32]metadata.LogEnd{1: {Epoch: 6, Offset: 160}, 2: {Epoch: 5, Offset: 250}},
		Epochs: map[int32][]metadata.EpochStart{1: {{Epoch: 5}, {Epoch: 6, Offset: 150}}, 2: {{Epoch: 5, Offset: 199}}},
	}
	for key, want := range map[metadata.Tier]int32{{End: 200, Epoch: 5, Tiered: true}: 2, {End: 200, Epoch: 5}: 1, {End: 300, Epoch: 5, Tiered: true}: 1} {
		f.Tier = &key
		if got := f.Sweep(&metadata.Partition{Leader: metadata.NoLeader, Replicas: all, LastKnownELR: all}).Leader; got != want {
			t.Errorf("with the key %+v, broker %d leads", key, got)
		}
	}
}

// The topic was compacted before it became tiered, and broker 2 fetched its log without the first records of epoch 5.
func TestAGapAtTheEndOfTheBucketLosesNoElection(t *testing.T) {
	all := []int32{1, 2}
	f := metadata.Facts{
		MinISR: 1, Registered: all, Active: all, Alive: all, Tier: &metadata.Tier{End: 200, Epoch: 5, Tiered: true},
		Ends:   map[int32]metadata.LogEnd{1: {Epoch: 5, Offset: 240}, 2: {Epoch: 5, Offset: 250}},
		Epochs: map[int32][]metadata.EpochStart{1: {{Epoch: 4}, {Epoch: 5, Offset: 190}}, 2: {{Epoch: 4}, {Epoch: 5, Offset: 210}}},
	}
	if got := f.Sweep(&metadata.Partition{Leader: metadata.NoLeader, Replicas: all, LastKnownELR: all}).Leader; got != 2 {
		t.Errorf("broker %d leads", got)
	}
}

// Broker 2 fetched its log without any record of epoch 5, and has committed records of epoch 6 that broker 1 lacks.
func TestAGapOverTheLastEpochOfTheBucketLosesNoElection(t *testing.T) {
	all := []int32{1, 2}
	f := metadata.Facts{
		MinISR: 1, Registered: all, Active: all, Alive: all, Tier: &metadata.Tier{End: 200, Epoch: 5, Tiered: true},
		Ends:   map[int32]metadata.LogEnd{1: {Epoch: 5, Offset: 205}, 2: {Epoch: 6, Offset: 250}},
		Epochs: map[int32][]metadata.EpochStart{1: {{Epoch: 4}, {Epoch: 5, Offset: 190}}, 2: {{Epoch: 4}, {Epoch: 6, Offset: 210}}},
	}
	for _, c := range []struct {
		ranked []int32
		want   int32
	}{
		{all, 2},
		{[]int32{2}, 2},
		{[]int32{1}, 1}, // without a rank, broker 2 may as well have other records of epoch 4 there
	} {
		if got := f.Sweep(&metadata.Partition{Leader: metadata.NoLeader, Replicas: all, LastKnownELR: c.ranked}).Leader; got != c.want {
			t.Errorf("with a rank for %v, broker %d leads", c.ranked, got)
		}
	}
}
