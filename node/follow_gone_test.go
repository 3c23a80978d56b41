package node

import (
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/gregor-broker/gregor/metadata"
	"github.com/gregor-broker/gregor/node/follow"
)

func TestGoneMirrorStaysProtected(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t, openByDefault...)
		f.here = inMemory(t, openByDefault...)
		f.create(f.source, "sales", nil)
		f.create(f.source, "salaries", nil)
		acl := allowing("User:ANONYMOUS", kadm.OpAll).Topics("sal").ResourcePatternType(kadm.ACLPatternPrefixed)
		f.addACLs(f.source, acl)
		f.add(follow.AddRequest{})
		f.reaches("salaries", 0)
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "salaries")
		f.must(err)
		_, err = f.admin(f.source).DeleteACLs(f.ctx, acl)
		f.must(err)
		time.Sleep(20 * time.Second) // simulated time; the ACL must outlast several looks at the source
		if left := f.here.controller.Image().ACLs().All(); len(left) != 1 || left[0].Name != "salaries" || left[0].Pattern != metadata.ACLPatternLiteral {
			t.Fatalf("the ACLs are %v", left)
		}
		own := allowing("User:ANONYMOUS", kadm.OpDelete).Topics("salaries")
		f.addACLs(f.here, own)
		_, err = f.admin(f.here).DeleteTopic(f.ctx, "salaries")
		f.must(err)
		_, err = f.admin(f.here).DeleteACLs(f.ctx, own)
		f.must(err)
		f.until("no ACL is left", func(*follow.Status) bool { return len(f.here.controller.Image().ACLs().All()) == 0 })
	})
}

func TestGoneMirrorKeepsItsReadersAndGainsNone(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t, openByDefault...)
		f.here = inMemory(t, openByDefault...)
		topics := []string{"open", "revoked", "reused", "denied"}
		for _, topic := range topics {
			f.create(f.source, topic, nil)
		}
		revoked := allowing("User:*", kadm.OpAll).Topics("revoked")
		denied := kadm.NewACLs().Deny("User:eve").DenyHosts("*").Operations(kadm.OpRead).Topics("denied").ResourcePatternType(kadm.ACLPatternLiteral)
		f.addACLs(f.source, revoked)
		f.addACLs(f.source, allowing("User:*", kadm.OpAll).Topics("denied"))
		f.addACLs(f.source, denied)
		f.addACLs(f.here, allowing("User:alice", kadm.OpRead).Topics("revoked"))
		f.create(f.source, "kept", nil)
		f.add(follow.AddRequest{})
		f.reaches("reused", 0)
		_, err := f.admin(f.source).DeleteTopics(f.ctx, topics...)
		f.must(err)
		_, err = f.admin(f.source).DeleteACLs(f.ctx, revoked)
		f.must(err)
		_, err = f.admin(f.source).DeleteACLs(f.ctx, denied)
		f.must(err)
		f.create(f.source, "reused", nil)
		f.addACLs(f.source, allowing("User:*", kadm.OpAll).Topics("reused"))
		f.troubled("reused", "created again")
		readable := func(want ...string) {
			t.Helper()
			for _, topic := range append(topics, "kept") {
				a := f.here.controller.Image().ACLs().Decide(metadata.ACLQuestion{Principal: "User:eve", Operation: metadata.ACLRead, Type: metadata.ACLTopic, Name: topic})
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
	simulated(t, func(t *testing.T) {
		f := newFollowing(t, openByDefault...)
		f.here = inMemory(t, openByDefault...)
		f.create(f.source, "sales", nil)
		f.create(f.source, "salaries", nil)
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
	return f.here.controller.Image().ACLs().Decide(question).Allowed()
}

func TestGoneMirrorKeepsItsCommittedOffsets(t *testing.T) {
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		for _, topic := range []string{"orders", "other"} {
			f.create(f.source, topic, nil)
			f.write(f.source, topic, "a", "b", "c")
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
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "a", "b", "c")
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
	simulated(t, func(t *testing.T) {
		f := newFollowing(t)
		f.create(f.source, "orders", nil)
		f.add(follow.AddRequest{})
		f.reaches("orders", 0)
		_, err := f.admin(f.source).DeleteTopic(f.ctx, "orders")
		f.must(err)
		f.create(f.source, "orders", nil)
		f.write(f.source, "orders", "a", "b")
		f.until("lag", func(st *follow.Status) bool { return st.RecordsBehind == 2 && st.SecondsBehind >= 10 })
		stopNode(t, f.source)
		f.troubled("", "does not respond")
		if lag := f.here.Follow().Figures().Lag; lag.RecordsBehind != 2 {
			t.Errorf("the metrics have %+v", lag)
		}
		if r := f.switchOver(follow.SwitchRequest{Now: true}); !mentions(r.Warnings, "created again") || !mentions(r.Warnings, "gone at the source") {
			t.Fatalf("%+v", r)
		}
	})
}
