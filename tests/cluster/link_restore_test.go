package cluster

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/config"
	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	_ "github.com/gregor-broker/gregor/metadata/etcdembed"
	"github.com/gregor-broker/gregor/node"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
	"github.com/gregor-broker/gregor/tests/kit/testutil"
)

// voterConfig is for a node with an embedded etcd, which a backup can read while the node runs.
func voterConfig(t *testing.T) *config.Values {
	address := testutil.ClosedPort(t)
	return clustertest.Values(t, append([]string{
		"process.roles=broker,controller", "node.id=1", "controller.quorum.voters=1@" + address, "listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://" + address,
		"log.dirs=" + t.TempDir(), "http.address=", "schema.registry.address=", "failure.detector.timeout.ms=5000",
	}, fewShards...)...)
}

func (f *following) startHere(v *config.Values) {
	n, err := f.cluster.TryStart(node.Options{Config: v, Log: f.cluster.Logger(1)})
	f.must(err)
	f.t.Cleanup(n.Stop)
	f.here = n
}

func TestRestoreOfABackupFromBeforeTheSwitch(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	f := newFollowing(t, clustertest.OnThisMachine(t))
	v := voterConfig(t)
	f.startHere(v)
	f.source.CreateTopic("orders", 1, -1)
	f.source.Produce("orders", "a")
	f.must(f.admin(f.source).CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
	f.add(follow.AddRequest{Deletes: true})
	f.reaches("orders", 1)
	file := clustertest.BackUpMetadata(t, v)
	f.mustSwitch()
	f.here.Produce("orders", "only here")
	f.must(f.admin(f.here).CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1}}}))
	_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders") // the old cluster is being cleared
	f.must(err)
	f.here.Stop()
	clustertest.RestoreMetadata(t, v, file)
	f.startHere(v)
	f.until("the link has looked", func(st *follow.Status) bool { return st.Paused || len(st.Parts) > 0 })
	if f.here.Image().Topic("orders") == nil {
		t.Fatal("the topic is deleted")
	}
	if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || f.here.Image().Link().Paused {
		t.Fatalf("%+v", r)
	}
	f.here.Produce("orders", "c")
	f.here.WantValues("orders", "a", "only here", "c")
	offsets, err := f.admin(f.here).FetchOffsets(f.ctx, "clerks")
	if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 2 {
		t.Errorf("the group is at %d: %v", o.At, err)
	}
}

// The backup does not say how the source gave its keys to partitions, so the logs have to.
func TestRestoreOfABackupFromBeforeTheLink(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	f := newFollowing(t, clustertest.OnThisMachine(t))
	v := voterConfig(t)
	f.startHere(v)
	file := clustertest.BackUpMetadata(t, v)
	f.source.CreateTopic("orders", 1, -1)
	f.source.Produce("orders", "a")
	commit := func(n *clustertest.Node, group string) {
		f.must(f.admin(n).CommitAllOffsets(f.ctx, group, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
	}
	groups := []string{"clerks", "auditors", "billing", "shipping", "search", "here-test"}
	for _, group := range groups[:5] {
		commit(f.source, group)
	}
	f.must(f.begins(f.source, "payments", "orders", "b").EndTransaction(f.ctx, kgo.TryCommit))
	f.add(follow.AddRequest{})
	f.copied()
	commit(f.here, "here-test")
	f.mustSwitch()
	f.here.Stop()
	clustertest.RestoreMetadata(t, v, file)
	f.startHere(v)
	for _, group := range groups {
		offsets, err := f.admin(f.here).FetchOffsets(f.ctx, group)
		if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 1 {
			t.Errorf("%s is at %d: %v", group, o.At, err)
		}
	}
	described, err := f.admin(f.here).DescribeTransactions(f.ctx, "payments")
	if err != nil || described["payments"].State != "CompleteCommit" {
		t.Errorf("the transaction is %+v: %v", described, err)
	}
}

// An update of a share group's state must not replace the one before.
func TestShareStatesAreNeverCompacted(t *testing.T) {
	testutil.OnlyInFull(t, "starts etcd several times")
	t.Parallel()
	f := newFollowing(t, clustertest.OnThisMachine(t), "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	wantKept := func(n *clustertest.Node, how string) {
		f.must(n.Controller.Await(f.ctx, func(img *metadata.Image) bool { return img.Topic(metadata.ShareStateTopic) != nil }))
		if c := n.Image().Topic(metadata.ShareStateTopic).Configs; c["cleanup.policy"] != "delete" || c["retention.ms"] != "-1" {
			t.Errorf("%s: %v", how, c)
		}
	}
	f.must(f.source.Handler.EnsureCoordinatorTopic(f.ctx, metadata.ShareStateTopic))
	_, err := f.admin(f.source).CreateACLs(f.ctx, kadm.NewACLs().Topics(metadata.ShareStateTopic).ResourcePatternType(kadm.ACLPatternLiteral).
		Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpRead))
	f.must(err)
	f.add(follow.AddRequest{})
	wantKept(f.here, "followed without the right to see its settings")

	lines := []string{"listeners=PLAINTEXT://127.0.0.1:0", "log.dirs=" + t.TempDir(), "share.coordinator.state.topic.num.partitions=1"}
	f.cluster.StandaloneWith(node.Options{}, lines...).Stop()
	file := clustertest.BackUpMetadata(t, clustertest.Values(t, lines...))
	n := f.cluster.StandaloneWith(node.Options{}, lines...)
	f.must(n.Handler.EnsureCoordinatorTopic(f.ctx, metadata.ShareStateTopic))
	n.Stop()
	clustertest.RestoreMetadata(t, clustertest.Values(t, lines...), file)
	wantKept(f.cluster.StandaloneWith(node.Options{}, lines...), "newer than the backup")
}
