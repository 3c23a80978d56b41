package cluster

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/gregor-broker/gregor/link/follow"
	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/tests/kit/clustertest"
)

func TestGoneMirrorStaysProtected(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.here = inMemory(t, c, openByDefault...)
		f.source.CreateTopic("sales", 1, -1)
		f.source.CreateTopic("salaries", 1, -1)
		acl := allowing("User:ANONYMOUS", kadm.OpAll).Topics("sal").ResourcePatternType(kadm.ACLPatternPrefixed)
		f.addACLs(f.source, acl)
		f.add(follow.AddRequest{})
		f.reaches("salaries", 0)
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "salaries")
		f.must(err)
		_, err = f.admin(f.source).DeleteACLs(f.ctx, acl)
		f.must(err)
		time.Sleep(20 * time.Second) // simulated time; the ACL must outlast several looks at the source
		if left := f.here.Image().ACLs().All(); len(left) != 1 || left[0].Name != "salaries" || left[0].Pattern != metadata.ACLPatternLiteral {
			t.Fatalf("the ACLs are %v", left)
		}
		own := allowing("User:ANONYMOUS", kadm.OpDelete).Topics("salaries")
		f.addACLs(f.here, own)
		_, err = f.admin(f.here).DeleteTopic(f.ctx, "salaries")
		f.must(err)
		_, err = f.admin(f.here).DeleteACLs(f.ctx, own)
		f.must(err)
		f.until("no ACL is left", func(*follow.Status) bool { return len(f.here.Image().ACLs().All()) == 0 })
	})
}

func TestGoneMirrorKeepsItsReadersAndGainsNone(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.here = inMemory(t, c, openByDefault...)
		topics := []string{"open", "revoked", "reused", "denied"}
		for _, topic := range topics {
			f.source.CreateTopic(topic, 1, -1)
		}
		revoked := allowing("User:*", kadm.OpAll).Topics("revoked")
		denied := kadm.NewACLs().Deny("User:eve").DenyHosts("*").Operations(kadm.OpRead).Topics("denied").ResourcePatternType(kadm.ACLPatternLiteral)
		f.addACLs(f.source, revoked)
		f.addACLs(f.source, allowing("User:*", kadm.OpAll).Topics("denied"))
		f.addACLs(f.source, denied)
		f.addACLs(f.here, allowing("User:alice", kadm.OpRead).Topics("revoked"))
		f.source.CreateTopic("kept", 1, -1)
		f.add(follow.AddRequest{})
		f.reaches("reused", 0)
		_, err := f.admin(f.source).DeleteTopics(f.ctx, topics...)
		f.must(err)
		_, err = f.admin(f.source).DeleteACLs(f.ctx, revoked)
		f.must(err)
		_, err = f.admin(f.source).DeleteACLs(f.ctx, denied)
		f.must(err)
		f.source.CreateTopic("reused", 1, -1)
		f.addACLs(f.source, allowing("User:*", kadm.OpAll).Topics("reused"))
		f.troubled("reused", "created again")
		readable := func(want ...string) {
			t.Helper()
			for _, topic := range append(topics, "kept") {
				a := f.here.Image().ACLs().Decide(metadata.ACLQuestion{Principal: "User:eve", Operation: metadata.ACLRead, Type: metadata.ACLTopic, Name: topic})
				if may := a.Allowed() || !a.Found; may != slices.Contains(want, topic) {
					t.Errorf("eve may read %s: %v", topic, may)
				}
			}
		}
		readable("kept", "open")
		_, err = f.admin(f.here).DeleteTopic(f.ctx, "reused")
		f.must(err)
		if r := f.switchOver(follow.SwitchRequest{Wait: true}); !r.Switched || !mentions(r.Warnings, "source: denied.") {
			t.Errorf("%+v", r)
		}
		readable("kept", "open", "reused")
	})
}

func TestNewACLOnAllTopicsOpensNoGoneMirror(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c, openByDefault...)
		f.here = inMemory(t, c, openByDefault...)
		f.source.CreateTopic("sales", 1, -1)
		f.source.CreateTopic("salaries", 1, -1)
		f.addACLs(f.source, allowing("User:ANONYMOUS", kadm.OpAll).Topics("*"))
		f.add(follow.AddRequest{})
		f.reaches("salaries", 0)
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "salaries")
		f.must(err)
		f.addACLs(f.source, allowing("User:analyst", kadm.OpRead).Topics("*"))
		f.until("the ACL is copied", func(*follow.Status) bool { return f.mayRead("analyst", "sales") })
		if f.mayRead("analyst", "salaries") {
			t.Error("the analyst may read records that the source had deleted before")
		}
	})
}

// mayRead reports whether an ACL of the following cluster allows a user to read a topic.
func (f *following) mayRead(user, topic string) bool {
	question := metadata.ACLQuestion{Principal: "User:" + user, Operation: metadata.ACLRead, Type: metadata.ACLTopic, Name: topic}
	return f.here.Image().ACLs().Decide(question).Allowed()
}

func TestGoneMirrorKeepsItsCommittedOffsets(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		for _, topic := range []string{"orders", "other"} {
			f.source.CreateTopic(topic, 1, -1)
			f.source.Produce(topic, "a", "b", "c")
		}
		f.commit(f.source, "billing", "orders", 1)
		f.commit(f.source, "both", "orders", 2)
		f.commit(f.source, "both", "other", 2)
		f.commit(f.source, "deleted", "other", 1)
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		f.reaches("orders", 3)
		has := func(group, topic string) bool {
			offsets, err := f.admin(f.here).FetchOffsets(f.ctx, group)
			return err == nil && len(offsets[topic]) > 0
		}
		f.until("the offsets are copied", func(*follow.Status) bool {
			return has("billing", "orders") && has("both", "other") && has("deleted", "other")
		})
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		_, err = f.admin(f.source).DeleteGroups(f.ctx, "both", "deleted")
		f.must(err)
		f.until("the deletions are copied", func(*follow.Status) bool { return !has("both", "other") && !has("deleted", "other") })
		f.switchNow(0, 0)
		if !has("billing", "orders") || f.committedAt("billing", "orders") != 1 || f.committedAt("both", "orders") != 2 {
			t.Error("the gone mirror topic has lost committed offsets")
		}
	})
}

func TestFailoverRaisesOffsetsToTheLogStart(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a", "b", "c")
		f.commit(f.source, "app", "orders", 1)
		f.add(follow.AddRequest{Groups: metadata.GroupsByOffsets})
		f.until("the offset is copied", func(*follow.Status) bool {
			offsets, err := f.admin(f.here).FetchOffsets(f.ctx, "app")
			return err == nil && offsets["orders"][0].At == 1
		})
		f.deleteAtSource("orders", 2)
		f.switchNow(0, 0)
		if at := f.committedAt("app", "orders"); at != 2 {
			t.Fatalf("the group is at %d", at)
		}
	})
}

func TestTopicThatIsNotCopiedStaysVisible(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.add(follow.AddRequest{})
		f.reaches("orders", 0)
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a", "b")
		f.until("lag", func(st *follow.Status) bool { return st.RecordsBehind == 2 && st.SecondsBehind >= 10 })
		f.source.Stop()
		f.troubled("", "does not respond")
		if lag := f.here.Follow().Figures().Lag; lag.RecordsBehind != 2 {
			t.Errorf("the metrics have %+v", lag)
		}
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !mentions(r.Warnings, "created again") || !mentions(r.Warnings, "gone at the source") {
			t.Fatalf("%+v", r)
		}
	})
}

// No marker comes for a transaction in a deleted topic.
func TestTransactionInAGoneTopicEnds(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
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
	})
}

func TestFailoverNamesTopicsCreatedDuringAPause(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.add(follow.AddRequest{})
		f.must(f.here.Follow().Change(f.ctx, "old", follow.Change{Paused: new(true)}))
		f.source.CreateTopic("invoices", 1, -1)
		f.source.Produce("invoices", "a")
		f.until("lag", func(st *follow.Status) bool { return st.RecordsBehind == 1 })
		f.source.Stop()
		f.troubled("", "does not respond")
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !mentions(r.Warnings, "invoices") {
			t.Fatalf("%+v", r)
		}
	})
}

func TestShadowIsChangedOnlyAtTheSource(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "a", "b", "c")
		f.add(follow.AddRequest{})
		f.reaches("orders", 3)
		from1 := kadm.Offsets{"orders": {0: {Topic: "orders", At: 1}}}
		change := func(n *clustertest.Node) []error {
			a := f.admin(n)
			widened, err1 := a.UpdatePartitions(f.ctx, 2, "orders")
			altered, err2 := a.AlterTopicConfigs(f.ctx, []kadm.AlterConfig{{Name: "retention.ms", Value: new("86400000")}}, "orders")
			emptied, err3 := a.DeleteRecords(f.ctx, from1)
			f.must(errors.Join(err1, err2, err3))
			return []error{widened.Error(), altered[0].Err, emptied.Error()}
		}
		_, deleted := f.admin(f.here).DeleteTopic(f.ctx, "orders")
		for i, err := range append(change(f.here), deleted) {
			if !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("change %d of a shadow: %v", i, err)
			}
		}
		f.must(errors.Join(change(f.source)...))
		f.until("the changes come", func(*follow.Status) bool {
			f.lookNow()
			shadow := f.here.Image().Topic("orders")
			p, _ := f.here.Partitions.Partition("orders", 0)
			return len(shadow.Partitions) == 2 && shadow.Configs["retention.ms"] == "86400000" && p.Snapshot().LogStart == 1
		})
	})
}

func TestDeletedTopicStaysUntilItIsGivenUp(t *testing.T) {
	clustertest.Run(t, clustertest.Options{}, func(t *testing.T, c *clustertest.Cluster) {
		f := newFollowing(t, c)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "old")
		f.add(follow.AddRequest{})
		f.reaches("orders", 1)
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.source.CreateTopic("orders", 1, -1)
		f.source.Produce("orders", "new", "newer")
		f.lookNow()
		f.troubled("orders", "created again")
		f.here.WantValues("orders", "old")
		if err := f.here.Follow().Remove(f.ctx, "old", false); !errors.Is(err, kerr.PolicyViolation) {
			t.Fatalf("removing the last copy: %v", err)
		}
		f.switchExpires("created again")
		_, err = f.admin(f.here).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.lookNow()
		f.reaches("orders", 2)
		f.here.WantValues("orders", "new", "newer")
	})
}
