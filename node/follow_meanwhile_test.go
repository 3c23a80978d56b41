package node

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
	"github.com/gregor-broker/gregor/node/internal/retry"
	"github.com/gregor-broker/gregor/protocol"
	"github.com/gregor-broker/gregor/replication"
	"github.com/gregor-broker/gregor/storage"
)

// These tests are about what else happens while a cluster follows.

// A link is paused to keep a mistake at the source away.
func TestSwitchNowDoesNotResume(t *testing.T) { simulated(t, testSwitchNowDoesNotResume) }

func testSwitchNowDoesNotResume(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a", "b")
	f.slipIn(0) // a key that is too short makes the switch fail
	f.add(follow.AddRequest{})
	f.reaches("orders", 2)
	f.until("the key is met", func(st *follow.Status) bool {
		f.lookNow()
		return slices.ContainsFunc(st.Troubles, func(t follow.Trouble) bool {
			return t.Topic == metadata.OffsetsTopic && strings.Contains(t.What, "key")
		})
	})
	f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
	_, err := f.admin(f.source).DeleteRecords(f.ctx, kadm.Offsets{"orders": {0: {Topic: "orders", At: 2}}})
	f.must(err)
	if r := f.switchOver(follow.SwitchRequest{Now: true}); r.Switched || !f.here.controller.Image().Link().Paused {
		t.Fatalf("the link copies again after %+v", r)
	}
	if err := f.here.Follow().Remove(f.ctx, "old", false); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("removing the last copy of two records: %v", err)
	}
	f.reads("orders", "a", "b")
}

func TestRestoreOfABackupFromBeforeTheSwitch(t *testing.T) {
	t.Parallel()
	f := newFollowing(t)
	c := newCluster(t, 1, fewShards...)
	c.start(bothRoles, 1)
	f.here = c.nodes[1]
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	f.must(f.admin(f.source).CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
	f.add(follow.AddRequest{Deletes: true})
	f.reaches("orders", 1)
	v := values(t, c.config(1, bothRoles)...)
	file := backUp(t, v)
	f.mustSwitch()
	f.write(f.here, "orders", "only here")
	f.must(f.admin(f.here).CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1}}}))
	_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders") // the old cluster is being cleared
	f.must(err)
	c.stop(1)
	restoreFrom(t, v, file)
	c.start(bothRoles, 1)
	f.here = c.nodes[1]
	f.until("the link has looked", func(st *follow.Status) bool { return st.Paused || len(st.Parts) > 0 })
	if f.here.controller.Image().Topic("orders") == nil {
		t.Fatal("the topic is deleted")
	}
	if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched || f.here.controller.Image().Link().Paused {
		t.Fatalf("%+v", r)
	}
	f.write(f.here, "orders", "c")
	f.reads("orders", "a", "only here", "c")
	offsets, err := f.admin(f.here).FetchOffsets(f.ctx, "clerks")
	if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 2 {
		t.Errorf("the group is at %d: %v", o.At, err)
	}
}

// The backup does not say how the source gave its keys to partitions, so the logs have to.
func TestRestoreOfABackupFromBeforeTheLink(t *testing.T) {
	t.Parallel()
	f := newFollowing(t)
	c := newCluster(t, 1, fewShards...)
	c.start(bothRoles, 1)
	f.here = c.nodes[1]
	v := values(t, c.config(1, bothRoles)...)
	file := backUp(t, v)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	commit := func(n *Node, group string) {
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
	c.stop(1)
	restoreFrom(t, v, file)
	c.start(bothRoles, 1)
	for _, group := range groups {
		offsets, err := f.admin(c.nodes[1]).FetchOffsets(f.ctx, group)
		if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 1 {
			t.Errorf("%s is at %d: %v", group, o.At, err)
		}
	}
	described, err := f.admin(c.nodes[1]).DescribeTransactions(f.ctx, "payments")
	if err != nil || described["payments"].State != "CompleteCommit" {
		t.Errorf("the transaction is %+v: %v", described, err)
	}
}

// An update of a share group's state must not replace the one before.
func TestShareStatesAreNeverCompacted(t *testing.T) {
	t.Parallel()
	f := newFollowing(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
	wantKept := func(n *Node, how string) {
		f.must(n.controller.Await(f.ctx, func(img *metadata.Image) bool { return img.Topic(metadata.ShareStateTopic) != nil }))
		if c := n.controller.Image().Topic(metadata.ShareStateTopic).Configs; c["cleanup.policy"] != "delete" || c["retention.ms"] != "-1" {
			t.Errorf("%s: %v", how, c)
		}
	}
	f.must(f.source.handler.EnsureCoordinatorTopic(f.ctx, metadata.ShareStateTopic))
	_, err := f.admin(f.source).CreateACLs(f.ctx, kadm.NewACLs().Topics(metadata.ShareStateTopic).ResourcePatternType(kadm.ACLPatternLiteral).
		Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpRead))
	f.must(err)
	f.add(follow.AddRequest{})
	wantKept(f.here, "followed without the right to see its settings")

	lines := []string{"listeners=PLAINTEXT://127.0.0.1:0", "log.dirs=" + t.TempDir(), "share.coordinator.state.topic.num.partitions=1"}
	stopNode(t, startNode(t, Options{}, lines...))
	file := backUp(t, values(t, lines...))
	n := startNode(t, Options{}, lines...)
	f.must(n.handler.EnsureCoordinatorTopic(f.ctx, metadata.ShareStateTopic))
	stopNode(t, n)
	restoreFrom(t, values(t, lines...), file)
	wantKept(startNode(t, Options{}, lines...), "newer than the backup")
}

func (f *following) offsets(topic string) replication.Snapshot {
	f.t.Helper()
	p, err := f.here.partitions.Partition(topic, 0)
	f.must(err)
	return p.Snapshot()
}

// begins opens a transaction with one record.
func (f *following) begins(n *Node, id, topic, value string) *kgo.Client {
	f.t.Helper()
	c := f.client(n, kgo.TransactionalID(id))
	f.must(c.BeginTransaction())
	f.must(c.ProduceSync(f.ctx, &kgo.Record{Topic: topic, Value: []byte(value)}).FirstErr())
	return c
}

// No marker comes for a transaction in a deleted topic.
func TestTransactionInAGoneTopicEnds(t *testing.T) { simulated(t, testTransactionInAGoneTopicEnds) }

func testTransactionInAGoneTopicEnds(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	p := f.begins(f.source, "till", "orders", "a")
	f.add(follow.AddRequest{})
	f.reaches("orders", 1)
	_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
	f.must(err)
	f.must(p.EndTransaction(f.ctx, kgo.TryAbort))
	if r := f.switchOver(follow.SwitchRequest{Wait: true}); !r.Switched {
		t.Fatalf("%+v", r)
	}
	if at := f.offsets("orders"); at.LastStable != at.LogEnd {
		t.Fatalf("the transaction hangs: %+v", at)
	}
}

// The coordinators' topics go when a link comes, and when it is removed before the switch.
func TestOpenTrialTransactionIsNotOrphaned(t *testing.T) {
	simulated(t, testOpenTrialTransactionIsNotOrphaned)
}

func testOpenTrialTransactionIsNotOrphaned(t *testing.T) {
	f := newFollowing(t)
	f.create(f.here, "mine", nil)
	f.create(f.source, "orders", nil)
	ended := func(p *kgo.Client) {
		f.must(p.EndTransaction(f.ctx, kgo.TryCommit))
		awaitTrue(t, "the transaction's end", func() bool {
			own, err := f.here.cutover.Own(f.ctx)
			f.must(err)
			return own.Open == 0
		})
	}
	p := f.begins(f.here, "here-till", "mine", "a")
	synctest.Wait() // until all partitions of the coordinators have loaded
	add := follow.AddRequest{Name: "old", Servers: []string{f.source.Addr("")}, Groups: metadata.GroupsByOffsets}
	if _, err := f.here.Follow().Add(f.ctx, add); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("adding beside an open transaction: %v, and its topic is at %+v", err, f.offsets("mine"))
	}
	ended(p)
	f.add(add)
	p = f.begins(f.here, "here-shop", "mine", "b")
	synctest.Wait() // until all partitions of the coordinators have loaded
	if err := f.here.Follow().Remove(f.ctx, "old", false); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("removing beside an open transaction: %v", err)
	}
	ended(p)
	f.must(f.here.Follow().Remove(f.ctx, "old", false))
}

// Who may alter the cluster may not read the link's password, and so must not have it sent elsewhere.
func TestLoginGoesToNoOtherAddress(t *testing.T) { simulated(t, testLoginGoesToNoOtherAddress) }

func testLoginGoesToNoOtherAddress(t *testing.T) {
	f := newFollowing(t)
	const login = `org.apache.kafka.common.security.plain.PlainLoginModule required username="link" password="hush"`
	elsewhere := inMemory(t, "listeners=SASL_PLAINTEXT://127.0.0.1:0", "security.inter.broker.protocol=SASL_PLAINTEXT",
		"sasl.enabled.mechanisms=PLAIN", "sasl.mechanism.inter.broker.protocol=PLAIN", "listener.name.sasl_plaintext.plain.sasl.jaas.config="+login+` user_link="hush";`)
	silent := listenTCP(t)
	properties := map[string]string{"security.protocol": "SASL_PLAINTEXT", "sasl.mechanism": "PLAIN", "sasl.jaas.config": login + ";"}
	o, err := f.here.controller.AddLink(f.ctx, metadata.Link{
		Name: "old", Servers: []string{silent.Addr().String()}, Properties: properties, Cluster: elsewhere.ClusterID(), Groups: metadata.GroupsNone,
	})
	f.must(errors.Join(err, o.Err))
	moved := follow.Change{Servers: []string{elsewhere.Addr("")}}
	if err := f.here.Follow().Change(f.ctx, "old", moved); !errors.Is(err, kerr.PolicyViolation) {
		t.Fatalf("the stored login was used: %v", err)
	}
	moved.Properties = &properties
	f.must(f.here.Follow().Change(f.ctx, "old", moved))
}

// With allow.everyone.if.no.acl.found a topic is open until its entries are here.
func TestEntriesComeBeforeTheirTopics(t *testing.T) { simulated(t, testEntriesComeBeforeTheirTopics) }

func testEntriesComeBeforeTheirTopics(t *testing.T) {
	f := newFollowing(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")
	f.create(f.source, "salaries", nil)
	_, err := f.admin(f.source).CreateACLs(f.ctx, kadm.NewACLs().Topics("salaries").ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:boss").AllowHosts().Operations(kadm.OpRead))
	f.must(err)
	f.add(follow.AddRequest{})
	f.must(f.here.controller.Await(f.ctx, func(img *metadata.Image) bool { return img.Topic("salaries") != nil && img.ACLs().Len() == 1 }))
	kvs, _, err := retry.List(f.ctx, f.here.store, "acls/")
	f.must(err)
	if made := f.here.controller.Image().Topic("salaries").Created; len(kvs) != 1 || kvs[0].ModRevision > made {
		t.Fatalf("the topic came at %d, its entries in %+v", made, kvs)
	}
}

// The first record of the transaction is before the cut and the second is a stray. The topic bills gets only the marker after the cut.
func TestStrayOfATransactionThatWasOpen(t *testing.T) {
	simulated(t, testStrayOfATransactionThatWasOpen)
}

func testStrayOfATransactionThatWasOpen(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	p := f.begins(f.source, "till", "orders", "first")
	f.create(f.source, "bills", nil)
	f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "bills"}).FirstErr())
	f.add(follow.AddRequest{})
	f.mustSwitch()
	f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "orders", Value: []byte("second")}).FirstErr())
	f.must(p.EndTransaction(f.ctx, kgo.TryCommit))
	time.Sleep(time.Second) // the marker comes after the response
	if strays := f.strays(follow.StraysRequest{Write: true}); strays.Written != 0 || len(strays.Troubles) != 2 {
		t.Fatalf("while the transaction is open here: %+v", strays)
	}
	f.must(f.begins(f.here, "till", "orders", "own").EndTransaction(f.ctx, kgo.TryCommit)) // aborts the first part
	if strays := f.strays(follow.StraysRequest{Write: true}); strays.Written != 3 || len(strays.Troubles) != 0 {
		t.Fatalf("not the whole transaction: %+v", strays)
	}
	f.must(p.BeginTransaction())
	f.must(p.ProduceSync(f.ctx, &kgo.Record{Topic: "orders", Value: []byte("next")}).FirstErr())
	f.must(p.EndTransaction(f.ctx, kgo.TryCommit))
	time.Sleep(time.Second)
	if strays := f.strays(follow.StraysRequest{Write: true}); strays.Written != 1 || len(strays.Troubles) != 0 {
		t.Fatalf("the producer's next transaction: %+v", strays)
	}
	f.reads("orders", "first", "own", "first", "second", "next") // with the aborted record
	strays, err := f.here.Follow().Strays(f.ctx, "old", follow.StraysRequest{})
	if err != nil || len(strays.Records)+len(strays.Troubles) > 0 {
		t.Errorf("left: %+v, %v", strays, err)
	}
}

func TestStraysAreWrittenOnceByTwoAskers(t *testing.T) {
	simulated(t, testStraysAreWrittenOnceByTwoAskers)
}

func testStraysAreWrittenOnceByTwoAskers(t *testing.T) {
	f := newFollowing(t)
	c := newCluster(t, 1, fewShards...)
	c.start(bothRoles, 1)
	c.start("broker", 2)
	c.await(1, "all serve", serving(2))
	f.here = c.nodes[1]
	f.create(f.source, "orders", nil)
	f.add(follow.AddRequest{})
	f.mustSwitch()
	f.write(f.source, "orders", "a", "b", "c")
	var asking sync.WaitGroup
	var mu sync.Mutex
	written := 0
	write := func(n *Node) {
		strays, err := n.Follow().Strays(f.ctx, "old", follow.StraysRequest{Write: true})
		mu.Lock()
		defer mu.Unlock()
		if err == nil {
			written += strays.Written
		} else if !errors.Is(err, kerr.PolicyViolation) {
			t.Error(err)
		}
	}
	for _, n := range c.nodes {
		asking.Go(func() { write(n) })
	}
	asking.Wait()
	for _, n := range c.nodes { // each may have its turn afterwards
		f.write(f.source, "orders", "later")
		write(n)
	}
	if written != 5 {
		t.Fatalf("5 strays were written as %d", written)
	}
}

// slipIn appends a record to the source's groups that its coordinator does not read.
func (f *following) slipIn(key ...byte) {
	f.t.Helper()
	f.must(f.source.handler.EnsureCoordinatorTopic(f.ctx, metadata.OffsetsTopic))
	p, err := f.source.partitions.Partition(metadata.OffsetsTopic, 0)
	f.must(err)
	batch := protocol.AppendBatch(nil, protocol.BatchParams{BaseTimestamp: time.Now().UnixMilli()}, []protocol.Record{{Key: key, Value: []byte{0, 0}}})
	_, err = p.Append(batch, replication.AppendOptions{Acks: 1, Version: 13, Origin: storage.Client, AllowInternal: true, Now: time.Now()})
	f.must(err)
}

// Nothing can be mended at a source that is dead.
func TestSwitchNowLeavesBehindWhatCannotGoOn(t *testing.T) {
	simulated(t, testSwitchNowLeavesBehindWhatCannotGoOn)
}

func testSwitchNowLeavesBehindWhatCannotGoOn(t *testing.T) {
	f := newFollowing(t)
	f.create(f.source, "orders", nil)
	f.write(f.source, "orders", "a")
	groups := []string{"here-try", "clerks", "accountants", "night-shift", "warehouse-east"}
	for _, g := range groups {
		f.must(f.admin(f.source).CommitAllOffsets(f.ctx, g, kadm.Offsets{"orders": {0: {Topic: "orders", At: 1, LeaderEpoch: -1}}}))
	}
	f.slipIn(0, 99)
	f.add(follow.AddRequest{})
	f.copied()
	f.lookNow()
	f.troubled(metadata.OffsetsTopic, "here-try")
	f.troubled(metadata.OffsetsTopic, "type 99")
	if r := f.switchOver(follow.SwitchRequest{Wait: true, PatienceMs: 2000}); r.Switched {
		t.Fatalf("%+v", r)
	}
	stopNode(t, f.source)
	if r := f.switchOver(follow.SwitchRequest{Now: true}); !r.Switched {
		t.Fatalf("%+v", r)
	}
	for _, g := range groups[1:] {
		offsets, err := f.admin(f.here).FetchOffsets(f.ctx, g)
		if o, _ := offsets.Lookup("orders", 0); err != nil || o.At != 1 {
			t.Errorf("group %s is at %d: %v", g, o.At, err)
		}
	}
}

// What was copied with a right would be out of date at the switch.
func TestNoSwitchAfterARightIsLost(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		on   *kadm.ACLBuilder
		op   kadm.ACLOperation
		want string
	}{
		"offsets":  {kadm.NewACLs().Groups("clerks").Clusters(), kadm.OpDescribe, "clerks"},
		"ACLs":     {kadm.NewACLs().Clusters(), kadm.OpDescribe, "ACLs"},
		"settings": {kadm.NewACLs().Topics("orders"), kadm.OpDescribeConfigs, "DESCRIBE_CONFIGS"},
	} {
		runSimulated(t, name, func(t *testing.T) {
			f := newFollowing(t, "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true")
			admin := f.admin(f.source)
			f.create(f.source, "orders", nil)
			f.must(admin.CommitAllOffsets(f.ctx, "clerks", kadm.Offsets{"orders": {0: {Topic: "orders", LeaderEpoch: -1}}}))
			_, err := admin.CreateACLs(f.ctx, kadm.NewACLs().Topics("orders").Groups("clerks").Clusters().ResourcePatternType(kadm.ACLPatternLiteral).
				Allow("User:ANONYMOUS").AllowHosts().Operations(kadm.OpAll))
			f.must(err)
			f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets, NoAccess: name != "ACLs"})
			f.until("all is copied", func(st *follow.Status) bool { return len(st.Parts) > 0 && len(st.Troubles) == 0 })
			denial := c.on.ResourcePatternType(kadm.ACLPatternLiteral).Deny("User:ANONYMOUS").DenyHosts("*").Operations(c.op)
			_, err = admin.CreateACLs(f.ctx, denial)
			f.must(err)
			f.switchExpires(c.want)
			_, err = admin.DeleteACLs(f.ctx, denial)
			f.must(err)
			f.mustSwitch()
		})
	}
}

func TestFailoverNamesTopicsCreatedDuringAPause(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		f.add(follow.AddRequest{})
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
		f.create(f.source, "invoices", nil)
		f.write(f.source, "invoices", "a")
		f.until("lag", func(st *follow.Status) bool { return st.RecordsBehind == 1 })
		stopNode(t, f.source)
		f.troubled("", "does not respond")
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !mentions(r.Warnings, "invoices") {
			t.Fatalf("%+v", r)
		}
	})
}
