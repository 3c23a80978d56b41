package metadata_test

import (
	"reflect"
	"slices"
	"testing"

	"github.com/gregor-broker/gregor/metadata"
)

// inheritance has something of everything.
func inheritance() *metadata.Inheritance {
	return &metadata.Inheritance{
		ClusterID: "MkU3OEVBNTcwNTJENDM2Qg",
		Features:  map[string]int16{"eligible.leader.replicas.version": 1},
		Topics: []*metadata.Topic{{Name: "orders", ID: metadata.ID{1}, Partitions: []*metadata.Partition{
			{Leader: 1, LeaderEpoch: 5, PartitionEpoch: 9, Replicas: []int32{1, 2}, ISR: []int32{1, 2}},
			{Leader: -1, LeaderEpoch: 6, PartitionEpoch: 8, Replicas: []int32{2, 1}, ISR: []int32{2}},
		}}},
		Configs: map[metadata.ConfigResource]map[string]string{
			{Type: metadata.ConfigTopic, Name: "orders"}: {"retention.ms": "1"},
			{Type: metadata.ConfigBroker}:                {"log.retention.ms": "2"},
			{Type: metadata.ConfigGroup, Name: "g"}:      {"consumer.session.timeout.ms": "50000"},
		},
		Brokers: []metadata.Heir{{ID: 1, Epoch: 23, Rack: "a"}, {ID: 2, Epoch: 31, Endpoints: []metadata.Endpoint{{Listener: "PLAINTEXT", Host: "h", Port: 9092, Security: "PLAINTEXT"}}}},
		Quotas:  map[metadata.QuotaEntity]map[string]float64{{User: metadata.QuotaName{Given: true, Name: "al/ice"}}: {metadata.QuotaProducerBytes: 7}},
		Scram:   map[metadata.ScramID]metadata.ScramCredential{{User: "alice", Mechanism: metadata.ScramSHA256}: {Iterations: 4096, Salt: []byte("s")}},
		ACLs: []metadata.ACL{
			{ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: metadata.ACLPatternLiteral, Name: "orders"}, ACLEntry: metadata.ACLEntry{Principal: "User:a", Host: "*", Operation: metadata.ACLRead, Permission: metadata.ACLAllow}},
			{ACLResource: metadata.ACLResource{Type: metadata.ACLTopic, Pattern: metadata.ACLPatternLiteral, Name: "orders"}, ACLEntry: metadata.ACLEntry{Principal: "User:b", Host: "*", Operation: metadata.ACLRead, Permission: metadata.ACLAllow}},
		},
		Tokens:         []*metadata.Token{{ID: "id", Owner: "User:alice"}},
		NextProducerID: 4000,
	}
}

// inherited is the image of a store after the writes, each of them in a revision of its own.
func inherited(t *testing.T, h *metadata.Inheritance) *metadata.Image {
	t.Helper()
	ops, err := h.Ops(2)
	if err != nil {
		t.Fatal(err)
	}
	img := metadata.Empty()
	for n, op := range ops {
		if img.ClusterID != "" {
			t.Fatalf("a cluster before %s was written", op.Key)
		}
		revision := int64(n + 1)
		img, err = img.Apply([]metadata.Event{{KV: metadata.KV{Key: op.Key, Value: op.Value, CreateRevision: revision, ModRevision: revision}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	return img
}

func TestInheritance(t *testing.T) {
	h := inheritance()
	img := inherited(t, h)
	if img.ClusterID != h.ClusterID || !reflect.DeepEqual(img.Features(), h.Features) {
		t.Errorf("cluster %s with %v", img.ClusterID, img.Features())
	}
	topic := img.Topic("orders")
	if topic == nil || topic.ID != h.Topics[0].ID || topic.Configs["retention.ms"] != "1" {
		t.Fatalf("topic %+v", topic)
	}
	if p := topic.Partitions[0]; p.LeaderEpoch != 5 || p.PartitionEpoch != 9 || !slices.Equal(p.ISR, []int32{1, 2}) {
		t.Errorf("partition %+v", p)
	}
	// The feature asks for a default of all brokers, beside what there is.
	if got := img.Config(metadata.ConfigResource{Type: metadata.ConfigBroker}); got["log.retention.ms"] != "2" || got["min.insync.replicas"] != "2" {
		t.Errorf("configs of all brokers: %v", got)
	}
	if got := img.Config(metadata.ConfigResource{Type: metadata.ConfigGroup, Name: "g"}); len(got) != 1 {
		t.Errorf("configs of the group: %v", got)
	}
	if img.ACLs().Len() != 2 || len(img.Scram().IDs()) != 1 || len(img.Quotas().All()) != 1 || len(img.Brokers()) != 2 {
		t.Errorf("%d ACLs, %v, %v, %d brokers", img.ACLs().Len(), img.Scram().IDs(), img.Quotas().All(), len(img.Brokers()))
	}
	if token := img.Tokens().Get("id"); token == nil || token.Owner != "User:alice" {
		t.Errorf("token %+v", token)
	}
	if first, _ := metadata.AllocateProducerIDs(img); first != 4000 {
		t.Errorf("the next producer id is %d", first)
	}
}

// A broker that comes over with the marker of its clean shutdown has all that it had; one with another marker may not.
func TestHeirsProveThatNothingIsLost(t *testing.T) {
	for _, tc := range []struct {
		epoch  int64
		leader int32
	}{{23, 1}, {22, metadata.NoLeader}, {0, metadata.NoLeader}} {
		img := inherited(t, inheritance())
		env := &metadata.Env{MinInsyncReplicas: 1}
		revision := img.Revision
		commit := func(changes []metadata.Change) {
			t.Helper()
			revision++
			var events []metadata.Event
			for _, ch := range changes {
				events = append(events, metadata.Event{KV: metadata.KV{Key: ch.Key, Value: ch.Value, CreateRevision: revision, ModRevision: revision, Lease: ch.Lease}})
			}
			var err error
			if img, err = img.Apply(events); err != nil {
				t.Fatal(err)
			}
		}
		process := metadata.ID{9}
		commit(metadata.Register(img, metadata.Registration{ID: 1, Incarnation: process, PreviousEpoch: tc.epoch}))
		live := metadata.Liveness{Incarnation: process, Ready: true}
		for name, level := range img.Features() {
			live.Serves = append(live.Serves, metadata.FeatureRange{Name: name, Max: level})
		}
		commit([]metadata.Change{metadata.Live(img, 1, live, 1)})
		for range 10 {
			if changes := metadata.Sweep(img, env); len(changes) > 0 {
				commit(changes)
			} else if plan := joined(metadata.NextBrokerChanges(img, nil)); !plan.Empty() {
				commit(plan.Commit)
			}
		}
		p := img.Topic("orders").Partitions[0]
		if p.Leader != tc.leader || p.Recovering || p.LeaderEpoch < 5 {
			t.Errorf("with the marker of epoch %d: %+v", tc.epoch, p)
		}
	}
}

func TestChoose(t *testing.T) {
	claim := func(node, epoch int32, end int64) metadata.Claim {
		return metadata.Claim{Node: node, Epoch: epoch, End: end, Voters: []int32{1, 2, 3}}
	}
	for name, tc := range map[string]struct {
		claims []metadata.Claim
		want   int32 // 0: none
	}{
		"nobody":                     {nil, 0},
		"a minority":                 {[]metadata.Claim{claim(1, 9, 900)}, 0},
		"the longer log":             {[]metadata.Claim{claim(1, 2, 10), claim(2, 2, 12)}, 2},
		"the later epoch":            {[]metadata.Claim{claim(1, 3, 10), claim(2, 2, 12), claim(3, 2, 12)}, 1},
		"one that is no voter":       {[]metadata.Claim{claim(1, 3, 10), claim(7, 2, 12)}, 0},
		"a controller that is alone": {[]metadata.Claim{{Node: 5, Voters: []int32{5}}}, 5},
	} {
		got, ok := metadata.Choose(tc.claims)
		if ok != (tc.want != 0) || ok && got.Node != tc.want {
			t.Errorf("%s: %+v, %v", name, got, ok)
		}
	}
}
